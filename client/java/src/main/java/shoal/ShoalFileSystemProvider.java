package shoal;

import java.io.IOException;
import java.io.OutputStream;
import java.net.URI;
import java.nio.channels.FileChannel;
import java.nio.channels.SeekableByteChannel;
import java.nio.file.AccessMode;
import java.nio.file.AtomicMoveNotSupportedException;
import java.nio.file.CopyOption;
import java.nio.file.DirectoryStream;
import java.nio.file.FileStore;
import java.nio.file.FileSystem;
import java.nio.file.FileSystemAlreadyExistsException;
import java.nio.file.FileSystemNotFoundException;
import java.nio.file.LinkOption;
import java.nio.file.NotLinkException;
import java.nio.file.OpenOption;
import java.nio.file.Path;
import java.nio.file.ProviderMismatchException;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.BasicFileAttributes;
import java.nio.file.attribute.FileAttribute;
import java.nio.file.attribute.FileAttributeView;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.UserDefinedFileAttributeView;
import java.nio.file.spi.FileSystemProvider;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;

/**
 * Files of a cluster for java.nio.file: shoal://HOST[:PORT]/path, or shoal:/path in the configured cluster.
 *
 * <p>{@code Path.of(URI)} connects by itself, with what the environment (SHOAL_CONFIG, SHOAL_KEY) or /etc/shoal says. With
 * other options a program first calls {@code FileSystems.newFileSystem(URI, options)}; {@link Client#connect} lists them.
 */
public final class ShoalFileSystemProvider extends FileSystemProvider {
    private final Map<String, ClusterFileSystem> open = new HashMap<>();

    @Override
    public String getScheme() {
        return "shoal";
    }

    @Override
    public FileSystem newFileSystem(URI uri, Map<String, ?> options) throws IOException {
        String cluster = cluster(uri);
        synchronized (open) {
            if (open.containsKey(cluster)) {
                throw new FileSystemAlreadyExistsException(uri.toString());
            }
            return connect(cluster, options);
        }
    }

    @Override
    public FileSystem getFileSystem(URI uri) {
        synchronized (open) {
            FileSystem fs = open.get(cluster(uri));
            if (fs == null) {
                throw new FileSystemNotFoundException(uri.toString());
            }
            return fs;
        }
    }

    @Override
    public Path getPath(URI uri) {
        String cluster = cluster(uri);
        String path = ClusterPath.path(uri);
        synchronized (open) {
            ClusterFileSystem fs = open.get(cluster);
            try {
                return (fs != null ? fs : connect(cluster, Map.of())).getPath(path);
            } catch (IOException error) {
                throw (FileSystemNotFoundException) new FileSystemNotFoundException(uri + ": " + error.getMessage())
                        .initCause(error);
            }
        }
    }

    private ClusterFileSystem connect(String cluster, Map<String, ?> options) throws IOException {
        Map<String, Object> all = new HashMap<>(options);
        if (!cluster.isEmpty()) {
            all.put("meta", cluster);
        }
        ClusterFileSystem fs = new ClusterFileSystem(this, cluster, Client.connect(all));
        open.put(cluster, fs);
        return fs;
    }

    void forget(ClusterFileSystem fs) {
        synchronized (open) {
            open.remove(fs.name(), fs);
        }
    }

    /** Validates a shoal: URI and returns its HOST[:PORT], or "" if it means the configured cluster. */
    private static String cluster(URI uri) {
        if (!"shoal".equalsIgnoreCase(uri.getScheme()) || uri.isOpaque() || uri.getRawQuery() != null
                || uri.getRawFragment() != null || uri.getRawUserInfo() != null) {
            throw new IllegalArgumentException("'" + uri + "' is not shoal://HOST[:PORT]/path, nor shoal:/path");
        }
        return uri.getRawAuthority() == null ? "" : uri.getRawAuthority();
    }

    static ClusterPath ours(Path path) {
        if (path instanceof ClusterPath ours) {
            return ours;
        }
        if (path == null) {
            throw new NullPointerException("path");
        }
        throw new ProviderMismatchException(path + " is not in a Shoal cluster");
    }

    private static Client client(Path path) {
        return ours(path).getFileSystem().client();
    }

    private static String name(Path path) {
        return ours(path).absolute();
    }

    private static boolean follows(Object... options) {
        for (Object option : options) {
            if (option == LinkOption.NOFOLLOW_LINKS) {
                return false;
            }
        }
        return true;
    }

    // ---- files ----

    @Override
    public SeekableByteChannel newByteChannel(Path path, Set<? extends OpenOption> options, FileAttribute<?>... attributes)
            throws IOException {
        return newFileChannel(path, options, attributes);
    }

    @Override
    public FileChannel newFileChannel(Path path, Set<? extends OpenOption> options, FileAttribute<?>... attributes)
            throws IOException {
        return ClusterChannel.open(client(path), name(path), options, AttributeNames.mode(0666, attributes));
    }

    @Override
    public OutputStream newOutputStream(Path path, OpenOption... options) throws IOException {
        Set<OpenOption> all = new HashSet<>(options.length > 0 ? Arrays.asList(options)
                : Set.of(StandardOpenOption.CREATE, StandardOpenOption.TRUNCATE_EXISTING));
        if (all.contains(StandardOpenOption.READ) || !BufferedOutput.isWanted()) {
            return super.newOutputStream(path, options);
        }
        all.add(StandardOpenOption.WRITE);
        return new BufferedOutput((ClusterChannel) newFileChannel(path, all));
    }

    @Override
    public void copy(Path source, Path target, CopyOption... options) throws IOException {
        Copy.copy(ours(source), ours(target), known(options, StandardCopyOption.COPY_ATTRIBUTES));
    }

    /**
     * Returns the options as a set. Allows REPLACE_EXISTING, NOFOLLOW_LINKS and `own`, the option specific to copy or
     * move.
     */
    private static Set<CopyOption> known(CopyOption[] options, CopyOption own) {
        Set<CopyOption> all = Set.copyOf(Arrays.asList(options));
        for (CopyOption option : all) {
            if (option != own && option != StandardCopyOption.REPLACE_EXISTING && option != LinkOption.NOFOLLOW_LINKS) {
                throw new UnsupportedOperationException("the option " + option);
            }
        }
        return all;
    }

    @Override
    public void move(Path source, Path target, CopyOption... options) throws IOException {
        Set<CopyOption> all = known(options, StandardCopyOption.ATOMIC_MOVE);
        if (ours(source).getFileSystem() == ours(target).getFileSystem()) {
            Copy.moveWithin(ours(source), ours(target), all);
        } else if (all.contains(StandardCopyOption.ATOMIC_MOVE)) {
            throw new AtomicMoveNotSupportedException(source.toString(), target.toString(), "they are in two file systems");
        } else {
            Copy.moveToAnother(ours(source), ours(target), all);
        }
    }

    @Override
    public void delete(Path path) throws IOException {
        client(path).remove(name(path));
    }

    // ---- names ----

    @Override
    public DirectoryStream<Path> newDirectoryStream(Path directory, DirectoryStream.Filter<? super Path> filter)
            throws IOException {
        return new ClusterDirectoryStream(ours(directory), client(directory).list(name(directory)), filter);
    }

    @Override
    public void createDirectory(Path directory, FileAttribute<?>... attributes) throws IOException {
        client(directory).mkdir(name(directory), AttributeNames.mode(0777, attributes));
    }

    @Override
    public void createSymbolicLink(Path link, Path target, FileAttribute<?>... attributes) throws IOException {
        if (attributes.length > 0) {
            throw new UnsupportedOperationException("a symbolic link has no attributes of its own");
        }
        client(link).symlink(ours(target).toString(), name(link));
    }

    @Override
    public void createLink(Path link, Path existing) throws IOException {
        // Two FileSystem objects may be the same cluster. Allow the link only if the path `existing` names the same
        // file in both.
        if (ours(link).getFileSystem() != ours(existing).getFileSystem()) {
            Object wanted = client(existing).attributes(name(existing), false).fileKey();
            Attributes here = Copy.find(client(link), name(existing));
            if (here == null || !here.fileKey().equals(wanted)) {
                throw new ShoalException(link.toString(), existing.toString(), "they are in two file systems", Errors.EXDEV);
            }
        }
        client(link).link(name(existing), name(link));
    }

    @Override
    public Path readSymbolicLink(Path link) throws IOException {
        try {
            return ours(link).getFileSystem().getPath(client(link).readlink(name(link)));
        } catch (ShoalException error) {
            if (error.errno() == Errors.EINVAL) {
                throw new NotLinkException(link.toString());
            }
            throw error;
        }
    }

    // ---- attributes ----

    @Override
    public boolean isSameFile(Path path, Path other) throws IOException {
        if (path.equals(other)) {
            return true;
        }
        return other instanceof ClusterPath && client(path).attributes(name(path), true).fileKey()
                .equals(client(other).attributes(name(other), true).fileKey());
    }

    @Override
    public boolean isHidden(Path path) {
        Path name = ours(path).getFileName();
        return name != null && name.toString().startsWith(".");
    }

    @Override
    public FileStore getFileStore(Path path) throws IOException {
        client(path).attributes(name(path), true); // it must exist
        return new ClusterFileStore(client(path), name(path));
    }

    @Override
    public void checkAccess(Path path, AccessMode... modes) throws IOException {
        int wanted = 0;
        for (AccessMode mode : modes) {
            wanted |= switch (mode) {
                case READ -> 4;
                case WRITE -> 2;
                case EXECUTE -> 1;
            };
        }
        client(path).checkAccess(name(path), wanted);
    }

    @Override
    public <V extends FileAttributeView> V getFileAttributeView(Path path, Class<V> type, LinkOption... options) {
        boolean follow = follows((Object[]) options);
        if (type == UserDefinedFileAttributeView.class) {
            return type.cast(new UserAttributes(client(path), name(path), follow));
        }
        // For an unsupported view type, the contract is to return null.
        return type.isAssignableFrom(FileChanges.class) ? type.cast(new FileChanges(client(path), name(path), follow)) : null;
    }

    @Override
    public <A extends BasicFileAttributes> A readAttributes(Path path, Class<A> type, LinkOption... options)
            throws IOException {
        if (type != BasicFileAttributes.class && type != PosixFileAttributes.class && type != Attributes.class) {
            throw new UnsupportedOperationException(type.getName());
        }
        return type.cast(client(path).attributes(name(path), follows((Object[]) options)));
    }

    @Override
    public Map<String, Object> readAttributes(Path path, String names, LinkOption... options) throws IOException {
        return AttributeNames.read(client(path), name(path), names, follows((Object[]) options));
    }

    @Override
    public void setAttribute(Path path, String name, Object value, LinkOption... options) throws IOException {
        AttributeNames.set(client(path), name(path), name, value, follows((Object[]) options));
    }
}
