package shoal;

import java.io.IOException;
import java.nio.file.FileStore;
import java.nio.file.attribute.BasicFileAttributeView;
import java.nio.file.attribute.FileAttributeView;
import java.nio.file.attribute.FileOwnerAttributeView;
import java.nio.file.attribute.FileStoreAttributeView;
import java.nio.file.attribute.PosixFileAttributeView;
import java.nio.file.attribute.UserDefinedFileAttributeView;
import java.util.Set;

/**
 * Reports the cluster's space for file data, allowing for the number of replicas that new files get, and limited by the
 * quotas that apply to a path.
 */
final class ClusterFileStore extends FileStore {
    private static final Set<Class<?>> VIEWS = Set.of(BasicFileAttributeView.class, FileOwnerAttributeView.class,
            PosixFileAttributeView.class, UserDefinedFileAttributeView.class);

    private final Client client;
    private final String path;

    ClusterFileStore(Client client, String path) {
        this.client = client;
        this.path = path;
    }

    @Override
    public String name() {
        return client.cluster();
    }

    @Override
    public String type() {
        return "shoal";
    }

    @Override
    public boolean isReadOnly() {
        return false;
    }

    @Override
    public long getTotalSpace() throws IOException {
        return client.space(path).capacity();
    }

    @Override
    public long getUsableSpace() throws IOException {
        return client.space(path).free();
    }

    @Override
    public long getUnallocatedSpace() throws IOException {
        return client.space(path).free();
    }

    @Override
    public boolean supportsFileAttributeView(Class<? extends FileAttributeView> type) {
        return VIEWS.contains(type);
    }

    @Override
    public boolean supportsFileAttributeView(String name) {
        return AttributeNames.VIEWS.contains(name);
    }

    @Override
    public <V extends FileStoreAttributeView> V getFileStoreAttributeView(Class<V> type) {
        return null;
    }

    @Override
    public Object getAttribute(String attribute) throws IOException {
        return switch (attribute) {
            case "totalSpace" -> getTotalSpace();
            case "usableSpace" -> getUsableSpace();
            case "unallocatedSpace" -> getUnallocatedSpace();
            default -> throw new UnsupportedOperationException("there is no attribute '" + attribute + "'");
        };
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof ClusterFileStore that && name().equals(that.name());
    }

    @Override
    public int hashCode() {
        return name().hashCode();
    }

    @Override
    public String toString() {
        return "shoal (" + name() + ")";
    }
}
