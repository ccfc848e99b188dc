package shoal;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/** Loads the native library: the file that the system property shoal.library names, or else the one in the jar. */
@SuppressWarnings("restricted") // System.load: programs allow it with --enable-native-access
final class Library {
    private static final String FILE = "libshoal_jni.so";

    private Library() {}

    static void load() {
        String named = System.getProperty("shoal.library");
        if (named != null) {
            System.load(Path.of(named).toAbsolutePath().toString());
            return;
        }
        String machine = System.getProperty("os.name") + "-" + System.getProperty("os.arch");
        String folder = "/native/" + machine.toLowerCase(java.util.Locale.ROOT) + "/";
        try (InputStream list = Library.class.getResourceAsStream(folder + "files")) {
            if (list == null) {
                throw new UnsatisfiedLinkError("this jar of Shoal has no library for " + machine
                        + ": build it on such a machine (docs/use/java.md)");
            }
            load(folder, new String(list.readAllBytes(), StandardCharsets.UTF_8).lines().toList());
        } catch (IOException error) {
            throw (Error) new UnsatisfiedLinkError("can't unpack Shoal's library into java.io.tmpdir: " + error)
                    .initCause(error);
        }
    }

    /** Unpacks the libraries from the jar into a temporary directory, loads them, and deletes the files again. */
    private static void load(String folder, List<String> names) throws IOException {
        Path place = Files.createTempDirectory("shoal-");
        List<Path> files = new ArrayList<>();
        try {
            for (String name : names) {
                Path file = place.resolve(name);
                files.add(file);
                try (InputStream from = Library.class.getResourceAsStream(folder + name)) {
                    Files.copy(from, file);
                }
            }
            System.load(place.resolve(FILE).toString());
        } catch (UnsatisfiedLinkError error) {
            throw (Error) new UnsatisfiedLinkError(error.getMessage() + " (if that folder forbids programs, name another: "
                    + "-Djava.io.tmpdir=DIR)").initCause(error);
        } finally {
            for (Path file : files) {
                Files.deleteIfExists(file);
            }
            Files.delete(place);
        }
    }
}
