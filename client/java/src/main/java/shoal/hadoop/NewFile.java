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
 * Makes files as HDFS does: one that is overwritten gives its name to a new one, in one step. Whoever has the old one open
 * goes on with that, so the bytes of two writers never mix.
 */
final class NewFile {
    private static final Set<OpenOption> NEW = Set.of(StandardOpenOption.WRITE, StandardOpenOption.CREATE_NEW);
    private static final int MOST_LINKS = 40; // as in path_resolution(7)

    private NewFile() {}

    /** Of a link, it is the target that is overwritten. */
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
                    client.checkAccess(name, 2); // a rename would ask the directory alone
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
        String temporary = beside(name, ".shoal-" + UUID.randomUUID()); // Hadoop's jobs pass over names with a dot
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
