import static org.junit.jupiter.api.Assertions.assertEquals;

import java.net.URI;
import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Function;
import org.junit.jupiter.api.Test;

/** Checks that Shoal's Path objects and glob patterns behave like those of the JDK's default file system. */
public class PathsTest {
    private static final FileSystem SHOAL = Path.of(URI.create("shoal:/")).getFileSystem();
    private static final FileSystem LOCAL = FileSystems.getDefault();
    private static final List<String> PATHS = List.of("", "/", ".", "..", "a", "/a", "a/b", "/a/b", "a//b/", "//a", "/a/..",
            "a/../..", "./a", "a/./b/../c", "/../a", "..a", "a/b/c/d", "/a/b/c", ".a", "b c", "é/ü");

    /** Runs `work` on `fs`, and returns its result as text, or the class name of the exception that it throws. */
    private static String result(FileSystem fs, Function<FileSystem, Object> work) {
        try {
            return String.valueOf(work.apply(fs));
        } catch (RuntimeException error) {
            return error.getClass().getSimpleName();
        }
    }

    private static void same(String what, Function<FileSystem, Object> work) {
        assertEquals(result(LOCAL, work), result(SHOAL, work), what);
    }

    private static String names(Path path) {
        List<String> names = new ArrayList<>();
        path.forEach(name -> names.add(name.toString()));
        return names + " of " + path.getNameCount();
    }

    @Test
    public void onePath() {
        for (String text : PATHS) {
            same(text, fs -> fs.getPath(text));
            same("names of " + text, fs -> names(fs.getPath(text)));
            same("file name of " + text, fs -> fs.getPath(text).getFileName());
            same("parent of " + text, fs -> fs.getPath(text).getParent());
            same("root of " + text, fs -> fs.getPath(text).getRoot());
            same("normal " + text, fs -> fs.getPath(text).normalize());
            same("second name of " + text, fs -> fs.getPath(text).getName(1));
            same("part of " + text, fs -> fs.getPath(text).subpath(0, 2));
            same("absolute " + text, fs -> fs.getPath(text).isAbsolute());
        }
        same("several", fs -> fs.getPath("a", "", "b/", "/c"));
        same("none first", fs -> fs.getPath("", "a"));
        same("NUL", fs -> fs.getPath("a\0b"));
    }

    @Test
    public void twoPaths() {
        for (String one : PATHS) {
            for (String two : PATHS) {
                String both = "'" + one + "' and '" + two + "': ";
                same(both + "resolve", fs -> fs.getPath(one).resolve(fs.getPath(two)));
                same(both + "resolveSibling", fs -> fs.getPath(one).resolveSibling(two));
                same(both + "relativize", fs -> fs.getPath(one).relativize(fs.getPath(two)));
                same(both + "startsWith", fs -> fs.getPath(one).startsWith(fs.getPath(two)));
                same(both + "endsWith", fs -> fs.getPath(one).endsWith(fs.getPath(two)));
                same(both + "equals", fs -> fs.getPath(one).equals(fs.getPath(two)));
                same(both + "compareTo", fs -> Integer.signum(fs.getPath(one).compareTo(fs.getPath(two))));
            }
        }
    }

    @Test
    public void patterns() {
        List<String> patterns = List.of("*", "**", "*.java", "*.{java,class}", "/a/*", "/a/**", "?", "a?", "[a-c]", "[!a-c]*",
                "[-a]", "[a-]", "a\\*", "{a,b}*", "a,b", "}", "[", "{a", "{a{b,c}}", "[/]", "a\\", "[]a]", "[c-a]", "(a|b)", "$a^",
                "[[]", "[a&&b]", ".*", "[!]a]", "[^a]", "a[]", "");
        List<String> names = List.of("a", "b", "a*", "ab", "-", "x.java", "x.class", "/a/b", "/a/b/c", "a,b", "}", "]", "[", "(a|b)",
                "$a^", "&", ".a", "^", "", "a[]");
        for (String pattern : patterns) {
            for (String name : names) {
                same(pattern + " and " + name, fs -> fs.getPathMatcher("glob:" + pattern).matches(fs.getPath(name)));
            }
        }
        same("regex", fs -> fs.getPathMatcher("regex:a.c").matches(fs.getPath("abc")));
        same("neither", fs -> fs.getPathMatcher("other:a"));
        same("nothing", fs -> fs.getPathMatcher("a"));
    }

    @Test
    public void addresses() {
        for (String text : List.of("/", "/a b", "/a%b", "/é", "/a?b#c", "/a/;x", "/\uD83D\uDC1F", "/\uDCE9")) {
            Path path = SHOAL.getPath(text);
            assertEquals(path, Path.of(path.toUri()));
        }
        assertEquals("shoal:///a%20b", SHOAL.getPath("/a b").toUri().toString());
        assertEquals("shoal:///caf%E9", SHOAL.getPath("/caf\uDCE9").toUri().toString());
        assertEquals(SHOAL.getPath("/a"), Path.of(URI.create("shoal:/a")));
        assertEquals(SHOAL.getPath("/"), Path.of(URI.create("shoal:///")));
        same("no path", fs -> Path.of(URI.create("shoal:a")));
    }
}
