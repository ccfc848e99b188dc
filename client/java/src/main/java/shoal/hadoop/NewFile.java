package shoal.hadoop;

import java.io.IOException;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.FileSystemLoopException;
import java.nio.file.NoSuchFileException;
import java.nio.file.OpenOption;
import java.nio.file.StandardOpenOption;
import java.util.Set;
import java.util.UUID;
import shoal.Attributes;
import shoal.Client;
import shoal.OpenFile;

/**
 * Creates files as HDFS does: overwriting atomically replaces the old file with a new one. A writer that has the old
 * file open keeps writing to that, so the bytes of two writers never mix.
 */
final class NewFile {
    private static final Set<OpenOption> NEW = Set.of(StandardOpenOption.WRITE, StandardOpenOption.CREATE_NEW);
    private static final int MOST_LINKS = 40; // as in path_resolution(7)

    private NewFile() {}

    /**
     * Creates a file and opens it for writing. If `overwrite` and `path` is a symbolic link, replaces the link's
     * target.
     */
    static OpenFile create(Client client, String path, int mode, boolean overwrite) throws IOException {
        String name = path;
        for (int links = 0; links <= MOST_LINKS;) {
            try {
                return client.open(name, NEW, mode);
            } catch (FileAlreadyExistsException error) {
                if (!overwrite) {
                    throw error;
                }
            }
            try {
                Attributes old = client.attributes(name, false);
                if (old.isDirectory()) {
                    throw new FileAlreadyExistsException(path);
                }
                if (!old.isSymbolicLink()) {
                    client.checkAccess(name, 2); // rename checks only the directory's permissions
                    return replace(client, name, mode);
                }
                String target = client.readlink(name);
                name = target.startsWith("/") ? target : beside(name, target);
                links++;
            } catch (NoSuchFileException error) {
                // Somebody has removed it meanwhile.
            }
        }
        throw new FileSystemLoopException(path);
    }

    private static OpenFile replace(Client client, String name, int mode) throws IOException {
        // Begin the temporary name with a dot, so that Hadoop's jobs skip the file.
        String temporary = beside(name, ".shoal-" + UUID.randomUUID());
        OpenFile file = client.open(temporary, NEW, mode);
        try {
            client.rename(temporary, name, true);
            return file;
        } catch (IOException | RuntimeException error) {
            try (file) {
                client.remove(temporary);
            } catch (IOException | RuntimeException further) {
                error.addSuppressed(further);
            }
            throw error;
        }
    }

    private static String beside(String name, String other) {
        return name.substring(0, name.lastIndexOf('/') + 1) + other;
    }
}
