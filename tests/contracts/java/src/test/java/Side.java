import static java.nio.file.LinkOption.NOFOLLOW_LINKS;

import java.io.Closeable;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.DirectoryNotEmptyException;
import java.nio.file.FileSystemException;
import java.nio.file.FileSystemLoopException;
import java.nio.file.Files;
import java.nio.file.NotDirectoryException;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.UserDefinedFileAttributeView;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Stream;
import shoal.ShoalException;

/**
 * One of the two directories that RandomFilesTest compares, local or in Shoal, with the files that are open there. File
 * names are given percent-encoded, as in a URI, since only then does the JDK accept any bytes in any locale.
 */
final class Side implements Closeable {
    // Any earlier mtime was set explicitly by the test, and can be compared.
    private static final Instant RECENTLY = Instant.now().minusSeconds(86_400);
    private static final Set<Class<?>> PLAIN = Set.of(IOException.class, FileSystemException.class);
    private static final Set<Class<?>> FINER = Set.of(IOException.class, ShoalException.class, NotDirectoryException.class,
            FileSystemLoopException.class, DirectoryNotEmptyException.class, java.nio.file.AccessDeniedException.class);

    final FileChannel[] files = new FileChannel[3];
    private final Path home;

    interface Call {
        Object on(Side side) throws IOException;
    }

    Side(Path home) {
        this.home = home;
    }

    /**
     * Returns whether Shoal's result `got` matches the local result `wanted`. Where the JDK throws a generic exception,
     * Shoal may throw a more specific one.
     */
    static boolean same(Object wanted, Object got) {
        if (wanted instanceof IOException && got instanceof NotDirectoryException) {
            return true; // the JDK throws other exceptions for a path that leads through a regular file
        }
        if (wanted instanceof Exception) {
            return wanted.getClass() == got.getClass() || PLAIN.contains(wanted.getClass()) && FINER.contains(got.getClass());
        }
        return wanted.equals(got);
    }

    /** Makes the call. Returns its exception, or else its result as a text that does not depend on the directory. */
    Object run(Call call) {
        try {
            return describe(call.on(this));
        } catch (UncheckedIOException error) {
            return error.getCause();
        } catch (IOException | RuntimeException error) {
            return error;
        }
    }

    Path path(String name) {
        return home.resolve(target(name));
    }

    /** Converts `name` to a symbolic link's target. A leading slash in `name` stands for the test's directory. */
    Path target(String name) {
        Path path = name.startsWith("/") ? home : home.getFileSystem().getPath("");
        for (String part : name.split("/")) {
            boolean plain = part.indexOf('%') < 0;
            path = plain ? path.resolve(part) : path.resolve(Path.of(URI.create(home.getRoot().toUri() + part)).getFileName());
        }
        if (path.isAbsolute() && !path.startsWith(home)) {
            throw new AssertionError(name + " leads out of the test's directory: " + path);
        }
        return path;
    }

    private String name(Path path) {
        String whole = home.resolve("relative").resolve(path).toUri().getRawPath().replaceAll("/+$", "");
        return whole.replace(home.toUri().getRawPath().replaceAll("/$", ""), "HOME");
    }

    private String describe(Object value) {
        if (value instanceof Path path) {
            return name(path);
        } else if (value instanceof byte[] bytes) {
            return bytes.length + " bytes " + Arrays.hashCode(bytes);
        } else if (value instanceof ByteBuffer buffer) {
            return buffer.position() + " bytes " + buffer.duplicate().flip().hashCode();
        } else if (value instanceof List<?> all) {
            return all.stream().map(this::describe).toList().toString();
        } else if (value instanceof Stream<?> all) {
            try (all) {
                return all.map(this::describe).sorted().toList().toString();
            }
        } else if (value instanceof Map<?, ?> all) {
            return describe(all.entrySet().stream().map(entry -> List.of(entry.getKey(), entry.getValue())));
        } else if (value instanceof PosixFileAttributes file) {
            Instant time = file.lastModifiedTime().toInstant();
            return (file.isDirectory() ? "directory" : file.isSymbolicLink() ? "link" : "file of " + file.size()) + " "
                    + describe(file.permissions().stream()) + (time.isBefore(RECENTLY) && !file.isSymbolicLink() ? " " + time : "");
        }
        return value instanceof FileChannel ? "a channel" : String.valueOf(value);
    }

    /** Closes the open files, and returns a description of the whole tree, with one line for each entry. */
    String tree() throws IOException {
        close();
        Map<String, String> lines = new TreeMap<>();
        try (Stream<Path> all = Files.walk(home)) {
            for (Path path : all.toList()) {
                PosixFileAttributes file = Files.readAttributes(path, PosixFileAttributes.class, NOFOLLOW_LINKS);
                List<Object> facts = new ArrayList<>(List.of(file));
                if (file.isSymbolicLink()) {
                    facts.add(Files.readSymbolicLink(path));
                } else {
                    facts.addAll(List.of(Files.readAttributes(path, "user:*"), Files.getAttribute(path, "unix:mode")));
                }
                if (file.isRegularFile()) {
                    facts.addAll(List.of(Files.readAllBytes(path), Files.getAttribute(path, "unix:nlink")));
                }
                lines.put(name(path), "\n" + name(path) + " " + describe(facts));
            }
        }
        return String.join("", lines.values());
    }

    UserDefinedFileAttributeView attributes(String name, java.nio.file.LinkOption... options) {
        return Files.getFileAttributeView(path(name), UserDefinedFileAttributeView.class, options);
    }

    @Override
    public void close() throws IOException {
        for (FileChannel file : files) {
            if (file != null) {
                file.close();
            }
        }
    }
}
