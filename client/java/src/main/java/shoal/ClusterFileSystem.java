package shoal;

import java.io.IOException;
import java.nio.file.FileStore;
import java.nio.file.FileSystem;
import java.nio.file.Path;
import java.nio.file.PathMatcher;
import java.nio.file.WatchService;
import java.nio.file.attribute.UserPrincipalLookupService;
import java.nio.file.spi.FileSystemProvider;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;

/** The files of one cluster. */
final class ClusterFileSystem extends FileSystem {
    private final ShoalFileSystemProvider provider;
    private final String name;
    private final Client client;
    private volatile boolean open = true;

    /** `name`: HOST[:PORT], or "" for the configured cluster. */
    ClusterFileSystem(ShoalFileSystemProvider provider, String name, Client client) {
        this.provider = provider;
        this.name = name;
        this.client = client;
    }

    String name() {
        return name;
    }

    Client client() {
        return client;
    }

    @Override
    public FileSystemProvider provider() {
        return provider;
    }

    @Override
    public void close() throws IOException {
        open = false;
        provider.forget(this);
        client.close();
    }

    @Override
    public boolean isOpen() {
        return open;
    }

    @Override
    public boolean isReadOnly() {
        return false;
    }

    @Override
    public String getSeparator() {
        return "/";
    }

    @Override
    public Iterable<Path> getRootDirectories() {
        return List.of(getPath("/"));
    }

    @Override
    public Iterable<FileStore> getFileStores() {
        return List.of(new ClusterFileStore(client, "/"));
    }

    @Override
    public Set<String> supportedFileAttributeViews() {
        return AttributeNames.VIEWS;
    }

    @Override
    public ClusterPath getPath(String first, String... more) {
        StringBuilder text = new StringBuilder(first);
        for (String word : more) {
            if (!word.isEmpty()) {
                text.append(text.isEmpty() ? "" : "/").append(word);
            }
        }
        return ClusterPath.parse(this, text.toString());
    }

    @Override
    public PathMatcher getPathMatcher(String text) {
        int colon = text.indexOf(':');
        if (colon <= 0) {
            throw new IllegalArgumentException("'" + text + "' is neither glob:PATTERN nor regex:PATTERN");
        }
        String pattern = text.substring(colon + 1);
        Pattern regex = switch (text.substring(0, colon).toLowerCase(java.util.Locale.ROOT)) {
            case "glob" -> Pattern.compile(Glob.toRegex(pattern), Pattern.DOTALL);
            case "regex" -> Pattern.compile(pattern);
            default -> throw new UnsupportedOperationException("'" + text + "' is neither glob:PATTERN nor regex:PATTERN");
        };
        return path -> regex.matcher(path.toString()).matches();
    }

    @Override
    public UserPrincipalLookupService getUserPrincipalLookupService() {
        return Users.LOOKUP;
    }

    @Override
    public WatchService newWatchService() {
        throw new UnsupportedOperationException("WatchService is not supported; see 'shoal watch --help' for change feeds");
    }
}
