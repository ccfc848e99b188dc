package shoal;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.FileSystemLoopException;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.WatchEvent;
import java.nio.file.WatchKey;
import java.nio.file.WatchService;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Deque;
import java.util.List;

/** A path in a cluster. Relative ones begin at its root. */
final class ClusterPath implements Path {
    private static final int MOST_LINKS = 40; // as in path_resolution(7)

    private final ClusterFileSystem fs;
    private final boolean absolute;
    private final List<String> names; // the empty path has one, which is empty
    private final String text;

    private ClusterPath(ClusterFileSystem fs, boolean absolute, List<String> names) {
        this.fs = fs;
        this.absolute = absolute;
        this.names = names.isEmpty() && !absolute ? List.of("") : names;
        this.text = (absolute ? "/" : "") + String.join("/", names);
    }

    static ClusterPath parse(ClusterFileSystem fs, String text) {
        Names.encode(text); // throws if the text can't be a file name
        return new ClusterPath(fs, text.startsWith("/"), split(text));
    }

    private static List<String> split(String text) {
        return Arrays.stream(text.split("/")).filter(name -> !name.isEmpty()).toList();
    }

    private ClusterPath make(boolean isAbsolute, List<String> all) {
        return new ClusterPath(fs, isAbsolute, all);
    }

    private boolean isEmpty() {
        return text.isEmpty();
    }

    /** Returns the absolute path, in the form that is passed to the native library. */
    String absolute() {
        return absolute ? text : "/" + text;
    }

    @Override
    public ClusterFileSystem getFileSystem() {
        return fs;
    }

    @Override
    public boolean isAbsolute() {
        return absolute;
    }

    @Override
    public Path getRoot() {
        return absolute ? make(true, List.of()) : null;
    }

    @Override
    public Path getFileName() {
        return names.isEmpty() ? null : getName(names.size() - 1);
    }

    @Override
    public Path getParent() {
        int last = names.size() - 1;
        return last < 0 || last == 0 && !absolute ? null : make(absolute, names.subList(0, last));
    }

    @Override
    public int getNameCount() {
        return names.size();
    }

    @Override
    public Path getName(int index) {
        return subpath(index, index + 1);
    }

    @Override
    public Path subpath(int begin, int end) {
        if (begin < 0 || end <= begin || end > names.size()) {
            throw new IllegalArgumentException("'" + text + "' has no names " + begin + " to " + end);
        }
        return isEmpty() ? this : make(false, names.subList(begin, end));
    }

    @Override
    public boolean startsWith(Path other) {
        return other instanceof ClusterPath that && fs == that.fs && absolute == that.absolute
                && names.size() >= that.names.size() && names.subList(0, that.names.size()).equals(that.names);
    }

    @Override
    public boolean endsWith(Path other) {
        if (!(other instanceof ClusterPath that) || fs != that.fs || names.size() < that.names.size()) {
            return false;
        }
        int first = names.size() - that.names.size();
        return (!that.absolute || absolute && first == 0) && names.subList(first, names.size()).equals(that.names);
    }

    @Override
    public Path normalize() {
        List<String> kept = new ArrayList<>();
        for (String name : names) {
            boolean up = name.equals("..");
            if (up && !kept.isEmpty() && !kept.get(kept.size() - 1).equals("..")) {
                kept.remove(kept.size() - 1);
            } else if (!name.equals(".") && !name.isEmpty() && !(up && absolute)) {
                kept.add(name);
            }
        }
        return make(absolute, kept);
    }

    @Override
    public Path resolve(Path other) {
        ClusterPath that = ShoalFileSystemProvider.ours(other);
        if (that.absolute || isEmpty()) {
            return that;
        }
        if (that.isEmpty()) {
            return this;
        }
        List<String> all = new ArrayList<>(names);
        all.addAll(that.names);
        return make(absolute, all);
    }

    @Override
    public Path relativize(Path other) {
        ClusterPath that = ShoalFileSystemProvider.ours(other);
        if (absolute != that.absolute) {
            throw new IllegalArgumentException("only one of '" + this + "' and '" + other + "' is absolute");
        }
        if (isEmpty()) {
            return that;
        }
        List<String> from = ((ClusterPath) normalize()).realNames();
        List<String> to = ((ClusterPath) that.normalize()).realNames();
        int common = 0;
        while (common < from.size() && common < to.size() && from.get(common).equals(to.get(common))) {
            common++;
        }
        if (from.subList(common, from.size()).contains("..")) {
            throw new IllegalArgumentException("nobody knows the way from '" + this + "' to '" + other + "'");
        }
        List<String> way = new ArrayList<>(java.util.Collections.nCopies(from.size() - common, ".."));
        way.addAll(to.subList(common, to.size()));
        return make(false, way);
    }

    private List<String> realNames() {
        return isEmpty() ? List.of() : names;
    }

    @Override
    public Path toAbsolutePath() {
        return absolute ? this : make(true, realNames());
    }

    /**
     * Resolves symbolic links, "." and "..". The file must exist. With NOFOLLOW_LINKS, links are kept, and so is a ".."
     * that follows a link.
     */
    @Override
    public Path toRealPath(LinkOption... options) throws IOException {
        boolean follows = !Arrays.asList(options).contains(LinkOption.NOFOLLOW_LINKS);
        Client client = fs.client();
        if (follows) {
            client.attributes(absolute(), true); // throws for a path like "file/..", which the loop below would accept
        }
        Deque<String> todo = new ArrayDeque<>(realNames());
        List<String> real = new ArrayList<>();
        for (int links = 0; !todo.isEmpty();) {
            String name = todo.pop();
            if (name.equals(".")) {
                continue;
            }
            // Keep ".." after an unresolved link: it means the parent of the link's target, not of the link.
            if (name.equals("..") && (follows || !endsWithLink(real))) {
                if (!real.isEmpty()) {
                    real.remove(real.size() - 1);
                }
                continue;
            }
            real.add(name);
            String here = "/" + String.join("/", real);
            if (follows && client.attributes(here, false).isSymbolicLink()) {
                if (++links > MOST_LINKS) {
                    throw new FileSystemLoopException(text);
                }
                String target = client.readlink(here);
                List<String> further = new ArrayList<>(split(target));
                java.util.Collections.reverse(further);
                further.forEach(todo::push);
                real = target.startsWith("/") ? new ArrayList<>() : new ArrayList<>(real.subList(0, real.size() - 1));
            }
        }
        ClusterPath found = make(true, real);
        client.attributes(found.text, false);
        return found;
    }

    private boolean endsWithLink(List<String> real) throws IOException {
        return !real.isEmpty() && (real.get(real.size() - 1).equals("..")
                || fs.client().attributes(make(true, real).text, false).isSymbolicLink());
    }

    // ---- URIs ----

    /** Percent-encodes the path's raw bytes, since a name need not be valid UTF-8. */
    @Override
    public URI toUri() {
        StringBuilder uri = new StringBuilder("shoal://").append(fs.name());
        for (byte b : Names.encode(absolute())) {
            char c = (char) (b & 0xff);
            boolean plain = c < 0x80 && (Character.isLetterOrDigit(c) || "/-._~!$&'()*+,;=:@".indexOf(c) >= 0);
            uri.append(plain ? String.valueOf(c) : String.format("%%%02X", (int) c));
        }
        return URI.create(uri.toString());
    }

    /** Returns the decoded path of a URI, or "/" if it has none. */
    static String path(URI uri) {
        String raw = uri.getRawPath();
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        for (int i = 0; i < raw.length(); i++) {
            if (raw.charAt(i) == '%') {
                bytes.write(Integer.parseInt(raw.substring(i + 1, i + 3), 16));
                i += 2;
            } else {
                int c = raw.codePointAt(i);
                bytes.writeBytes(Character.toString(c).getBytes(StandardCharsets.UTF_8));
                i += Character.charCount(c) - 1;
            }
        }
        return bytes.size() == 0 ? "/" : Names.decode(bytes.toByteArray());
    }

    // ---- the rest ----

    @Override
    public WatchKey register(WatchService watcher, WatchEvent.Kind<?>[] events, WatchEvent.Modifier... modifiers) {
        throw new UnsupportedOperationException("WatchService is not supported; see 'shoal watch --help' for change feeds");
    }

    @Override
    public int compareTo(Path other) {
        return text.compareTo(((ClusterPath) other).text);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof ClusterPath that && fs == that.fs && text.equals(that.text);
    }

    @Override
    public int hashCode() {
        return text.hashCode();
    }

    @Override
    public String toString() {
        return text;
    }
}
