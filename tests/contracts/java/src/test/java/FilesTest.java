import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.CREATE_NEW;
import static java.nio.file.StandardOpenOption.DELETE_ON_CLOSE;
import static java.nio.file.StandardOpenOption.READ;
import static java.nio.file.StandardOpenOption.WRITE;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.channels.FileLockInterruptionException;
import java.nio.channels.OverlappingFileLockException;
import java.nio.charset.StandardCharsets;
import java.nio.file.DirectoryStream;
import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.FileTime;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermissions;
import java.nio.file.attribute.UserDefinedFileAttributeView;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.io.TempDir;
import shoal.Client;
import shoal.Location;

/** Tests Shoal's provider for java.nio.file on a real cluster. */
public class FilesTest {
    @TempDir
    Path local;
    private Path home;

    @BeforeEach
    public void makeHome(TestInfo test) throws IOException {
        home = Files.createDirectories(Path.of(URI.create("shoal:/files")).resolve(test.getTestMethod().orElseThrow().getName()));
    }

    private static byte[] random(int size) {
        byte[] bytes = new byte[size];
        new Random(size).nextBytes(bytes);
        return bytes;
    }

    @Test
    public void whatProgramsDoEveryDay() throws IOException {
        Path directory = Files.createDirectories(home.resolve("a/b"));
        Files.writeString(directory.resolve("one"), "1\n2\n");
        Files.write(home.resolve("two"), List.of("3"));
        assertEquals(List.of("1", "2"), Files.readAllLines(directory.resolve("one")));
        try (Stream<Path> tree = Files.walk(home)) {
            assertEquals("[, a, a/b, a/b/one, two]", tree.map(path -> home.relativize(path).toString()).sorted().toList().toString());
        }
        try (DirectoryStream<Path> found = Files.newDirectoryStream(home, "t*")) {
            assertEquals(home.resolve("two"), found.iterator().next());
        }
        Path copy = Files.copy(home.resolve("two"), local.resolve("copy"));
        assertEquals("3\n", Files.readString(copy));
        assertEquals(-1, Files.mismatch(copy, home.resolve("two")));
        assertTrue(Files.isDirectory(directory) && Files.isRegularFile(home.resolve("two")) && Files.isWritable(home));
        assertFalse(Files.exists(home.resolve("three")));
        assertFalse(Files.isExecutable(home.resolve("two")));
        assertTrue(Files.getFileStore(home).getUsableSpace() > 0);
    }

    /** A fixed list of calls must give the same results and exceptions on Shoal as on local files. */
    @Test
    public void resultsAreThoseOfLocalFiles() throws IOException {
        List<String> there = results(home);
        List<String> here = results(Files.createTempDirectory(local, null));
        for (int i = 0; i < here.size(); i++) {
            assertEquals(here.get(i), there.get(i), "step " + i);
        }
    }

    private interface Work {
        Object run() throws IOException;
    }

    private static List<String> results(Path home) {
        Path file = home.resolve("file");
        Path full = home.resolve("full");
        Path empty = home.resolve("empty");
        Path none = home.resolve("none");
        Path link = home.resolve("link");
        List<Work> steps = List.of(
                () -> Files.writeString(file, "text"),
                () -> Files.createDirectories(full.resolve("child")),
                () -> Files.createDirectory(empty),
                () -> Files.createSymbolicLink(link, home.getFileSystem().getPath("file")),
                () -> Files.readSymbolicLink(link),
                () -> Files.readSymbolicLink(file),
                () -> Files.readString(link),
                () -> link.toRealPath(),
                () -> link.toRealPath(LinkOption.NOFOLLOW_LINKS),
                () -> home.resolve("full/child/../../link").toRealPath(),
                () -> none.toRealPath(),
                () -> Files.isSameFile(link, file),
                () -> Files.createDirectory(empty),
                () -> Files.createDirectory(none.resolve("child")),
                () -> Files.createDirectory(file.resolve("child")),
                () -> Files.createDirectories(file),
                () -> Files.createFile(file),
                () -> Files.readString(none),
                () -> Files.readString(file.resolve("child")),
                () -> Files.readAllBytes(empty).length,
                () -> Files.writeString(full, "x"),
                () -> Files.newDirectoryStream(file),
                () -> Files.newDirectoryStream(none),
                () -> Files.deleteIfExists(none),
                () -> Files.deleteIfExists(full),
                () -> Files.copy(file, empty),
                () -> Files.copy(file, full, StandardCopyOption.REPLACE_EXISTING),
                () -> Files.copy(none, home.resolve("x")),
                () -> Files.copy(file, file),
                () -> Files.copy(full, home.resolve("shallow")),
                () -> Files.exists(home.resolve("shallow/child")),
                () -> Files.copy(file, home.resolve("shallow"), StandardCopyOption.REPLACE_EXISTING),
                () -> Files.size(home.resolve("shallow")),
                () -> Files.copy(link, home.resolve("followed")),
                () -> Files.isSymbolicLink(home.resolve("followed")),
                () -> Files.copy(link, home.resolve("link2"), LinkOption.NOFOLLOW_LINKS),
                () -> Files.isSymbolicLink(home.resolve("link2")),
                () -> Files.move(file, empty),
                () -> Files.move(file, full, StandardCopyOption.REPLACE_EXISTING),
                () -> Files.move(file, file),
                () -> Files.move(none, home.resolve("x")),
                () -> Files.move(file, empty, StandardCopyOption.REPLACE_EXISTING),
                () -> Files.readString(empty),
                () -> Files.move(full, empty, StandardCopyOption.REPLACE_EXISTING),
                () -> Files.exists(empty.resolve("child")),
                () -> Files.move(empty, home.resolve("empty/child/x")),
                () -> Files.move(home.resolve("shallow"), home.resolve("followed"), StandardCopyOption.ATOMIC_MOVE),
                () -> Files.createLink(home.resolve("hard"), home.resolve("followed")),
                () -> Files.getAttribute(home.resolve("hard"), "unix:nlink"),
                () -> Files.createLink(home.resolve("hard"), home.resolve("followed")),
                () -> Files.getAttribute(home.resolve("hard"), "basic:nothing"),
                () -> Files.getAttribute(home.resolve("hard"), "nothing:size"),
                () -> Files.setAttribute(home.resolve("hard"), "posix:permissions", PosixFilePermissions.fromString("r-x--x--x")),
                () -> Files.getAttribute(home.resolve("hard"), "posix:permissions"),
                () -> Files.isExecutable(home.resolve("hard")),
                () -> Files.readAttributes(home.resolve("hard"), "size,isDirectory"),
                () -> new java.util.TreeSet<>(Files.readAttributes(home.resolve("hard"), "posix:*").keySet()),
                () -> Files.newByteChannel(home.resolve("hard"), READ, APPEND),
                () -> Files.newByteChannel(home.resolve("hard"), CREATE_NEW, WRITE),
                () -> Files.newByteChannel(home.resolve("hard"), CREATE_NEW, READ).size(),
                () -> Files.newByteChannel(home.resolve("link2"), READ, LinkOption.NOFOLLOW_LINKS),
                () -> Files.newByteChannel(home.resolve("hard")).write(ByteBuffer.allocate(1)),
                () -> Files.isHidden(home.resolve(".x")));
        List<String> results = new ArrayList<>();
        for (Work step : steps) {
            String result;
            try {
                Object got = step.run();
                result = got instanceof DirectoryStream ? "listed" : got instanceof FileChannel ? "opened"
                        : String.valueOf(got instanceof java.util.Set<?> set ? new java.util.TreeSet<>(set) : got);
            } catch (IOException | RuntimeException error) {
                Class<?> kind = error.getClass();
                // For some errors, the JDK's default provider throws a generic exception, while Shoal may throw a more
                // specific one. So report all of these classes as FileSystemException.
                boolean plain = kind.getName().startsWith("shoal.") || kind == java.nio.file.NotDirectoryException.class
                        || kind == java.nio.file.FileSystemLoopException.class || kind == IOException.class;
                result = plain ? "FileSystemException" : kind.getSimpleName();
            }
            results.add(result.replace(home.toString(), "HOME"));
        }
        return results;
    }

    @Test
    public void channels() throws IOException {
        byte[] bytes = random((5 << 20) + 7);
        Path file = home.resolve("large");
        for (boolean direct : new boolean[] {false, true}) {
            ByteBuffer from = (direct ? ByteBuffer.allocateDirect(bytes.length) : ByteBuffer.allocate(bytes.length)).put(bytes).flip();
            try (FileChannel channel = FileChannel.open(file, CREATE, WRITE, READ)) {
                assertEquals(bytes.length, channel.write(from));
                assertEquals(bytes.length, channel.position());
                assertEquals(-1, channel.read(ByteBuffer.allocate(1)));
                ByteBuffer to = (direct ? ByteBuffer.allocateDirect(bytes.length + 9) : ByteBuffer.allocate(bytes.length + 9)).position(2);
                assertEquals(bytes.length, channel.read(to, 0));
                byte[] got = new byte[bytes.length];
                to.flip().position(2).get(got);
                assertArrayEquals(bytes, got);
                channel.position(100).write(ByteBuffer.wrap(new byte[] {9, 8, 7, 6}, 1, 2).asReadOnlyBuffer());
                assertEquals(102, channel.position());
                to = ByteBuffer.allocate(4);
                channel.read(to, 99);
                assertArrayEquals(new byte[] {bytes[99], 8, 7, bytes[102]}, to.array());
                channel.write(ByteBuffer.wrap(bytes, 100, 2), 100);
                channel.force(true);
            }
            assertArrayEquals(bytes, Files.readAllBytes(file));
        }
        Path copy = home.resolve("copy");
        try (FileChannel from = FileChannel.open(file); FileChannel to = FileChannel.open(copy, CREATE, WRITE)) {
            assertEquals(bytes.length - 5, from.transferTo(5, Long.MAX_VALUE, to));
            assertEquals(5, to.transferFrom(from, bytes.length - 5, 5));
            assertEquals(bytes.length, to.size());
            to.truncate(10);
        }
        assertArrayEquals(java.util.Arrays.copyOfRange(bytes, 5, 15), Files.readAllBytes(copy));
        try (FileChannel gone = FileChannel.open(home.resolve("gone"), CREATE, WRITE, DELETE_ON_CLOSE)) {
            assertEquals(1, gone.write(ByteBuffer.allocate(1)));
        }
        assertFalse(Files.exists(home.resolve("gone")));
    }

    /** Four threads append to one file at the same time. No line may be lost, or mixed with another. */
    @Test
    public void appendsOfMany() throws Exception {
        Path file = home.resolve("log");
        List<Thread> threads = new ArrayList<>();
        List<Throwable> errors = java.util.Collections.synchronizedList(new ArrayList<>());
        for (int i = 0; i < 4; i++) {
            String line = String.valueOf(i).repeat(100) + "\n";
            Thread thread = new Thread(() -> {
                try (OutputStream out = Files.newOutputStream(file, CREATE, APPEND)) {
                    for (int n = 0; n < 50; n++) {
                        out.write(line.getBytes(StandardCharsets.US_ASCII));
                    }
                } catch (IOException error) {
                    errors.add(error);
                }
            });
            thread.start();
            threads.add(thread);
        }
        for (Thread thread : threads) {
            thread.join();
        }
        assertEquals(List.of(), errors);
        Map<String, Long> lines = Files.readAllLines(file).stream()
                .collect(java.util.stream.Collectors.groupingBy(line -> line, java.util.stream.Collectors.counting()));
        assertEquals(4, lines.size());
        lines.forEach((line, count) -> assertEquals(50, (long) count, line));
    }

    @Test
    public void locks() throws IOException {
        Path file = Files.createFile(home.resolve("locked"));
        try (FileChannel one = FileChannel.open(file, READ, WRITE); FileChannel two = FileChannel.open(file, READ, WRITE)) {
            FileLock lock = one.lock(0, 10, false);
            assertThrows(OverlappingFileLockException.class, () -> two.tryLock(5, 10, false));
            assertNotNull(two.tryLock(10, 5, false));
            // The servers treat a second client like another process. But it is in the same JVM, so its overlapping
            // lock must still throw OverlappingFileLockException.
            try (FileSystem other = FileSystems.newFileSystem(URI.create("shoal://" + meta()), Map.of("name", "other"));
                    FileChannel three = FileChannel.open(other.getPath(file.toString()), READ, WRITE)) {
                assertThrows(OverlappingFileLockException.class, three::tryLock);
            }
            lock.release();
            assertFalse(lock.isValid());
            assertNotNull(two.tryLock(0, 10, true));
        }
        try (FileChannel next = FileChannel.open(file, READ, WRITE)) {
            assertTrue(next.lock().isValid());
        }
    }

    /** An interrupt must end a thread's wait for a lock or for a server, and must leave the channel open. */
    @Test
    public void interruptsEndTheWaiting() throws Exception {
        Path file = Files.createFile(home.resolve("locked"));
        Process holder = program(Holder.class, file).redirectOutput(ProcessBuilder.Redirect.PIPE).start();
        try (FileChannel channel = FileChannel.open(file, READ, WRITE)) {
            assertEquals('L', holder.getInputStream().read());
            Thread.currentThread().interrupt();
            assertThrows(FileLockInterruptionException.class, channel::lock);
            assertTrue(Thread.interrupted());
            holder.getOutputStream().close();
            assertTrue(holder.waitFor(60, TimeUnit.SECONDS));
            assertTrue(channel.lock().isValid(), "nobody else waits for it");
            try (Socket nobody = new Socket()) {
                URI absent = absent(nobody);
                Thread.currentThread().interrupt();
                assertThrows(InterruptedIOException.class, () -> FileSystems.newFileSystem(absent, Map.of()));
                assertTrue(Thread.interrupted());
            }
        } finally {
            holder.destroy();
        }
    }

    /** A program that locks a file, prints "L", and holds the lock until its standard input ends. */
    public static final class Holder {
        private Holder() {}

        public static void main(String[] arguments) throws IOException {
            try (FileChannel channel = FileChannel.open(Path.of(URI.create(arguments[0])), READ, WRITE)) {
                channel.lock();
                System.out.print("L");
                System.out.flush();
                System.in.read();
            }
        }
    }

    static ProcessBuilder program(Class<?> main, Path file) {
        return new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(), "-Xcheck:jni", "-cp",
                System.getProperty("java.class.path"), main.getName(), file.toUri().toString())
                .redirectError(ProcessBuilder.Redirect.INHERIT);
    }

    /** Returns the URI of a cluster that can't be reached: binds `taken` to a free port, but does not listen there. */
    private static URI absent(Socket taken) throws IOException {
        taken.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
        return URI.create("shoal://127.0.0.1:" + taken.getLocalPort());
    }

    static String meta() throws IOException {
        for (String line : Files.readAllLines(Path.of(System.getenv("SHOAL_CONFIG")))) {
            if (line.startsWith("meta")) {
                return line.substring(line.indexOf('=') + 1).replace("\"", "").strip();
            }
        }
        throw new IOException("no meta= in SHOAL_CONFIG");
    }

    @Test
    public void attributes() throws IOException {
        Path file = Files.createFile(home.resolve("file"),
                PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-r-----")));
        FileTime time = FileTime.from(Instant.ofEpochSecond(-5, 123456789));
        Files.setLastModifiedTime(file, time);
        PosixFileAttributes found = Files.readAttributes(file, PosixFileAttributes.class);
        assertEquals(time, found.lastModifiedTime());
        assertEquals("rw-r-----", PosixFilePermissions.toString(found.permissions()));
        assertEquals(Files.getOwner(local).getName(), found.owner().getName());
        Files.setOwner(file, Files.getOwner(local));
        UserDefinedFileAttributeView mine = Files.getFileAttributeView(file, UserDefinedFileAttributeView.class);
        mine.write("colour", ByteBuffer.wrap(new byte[] {1, 0, -1}));
        assertEquals(List.of("colour"), mine.list());
        assertArrayEquals(new byte[] {1, 0, -1}, (byte[]) Files.getAttribute(file, "user:colour"));
        mine.delete("colour");
        assertEquals(List.of(), mine.list());
        Path copy = Files.copy(file, home.resolve("copy"), StandardCopyOption.COPY_ATTRIBUTES);
        assertEquals(time, Files.getLastModifiedTime(copy));
        assertEquals("rw-r-----", PosixFilePermissions.toString(Files.getPosixFilePermissions(copy)));
    }

    /**
     * Unusual file names, including one that is not valid UTF-8, must work like all others. A valid Unicode name must
     * be stored as UTF-8, so that other programs find the file.
     */
    @Test
    public void oddNames() throws Exception {
        List<String> names = List.of("caf\uDCE9", "\uD83D\uDC1F", "a\nb", " ", "-", "\uFFFD", "%41");
        for (String odd : names) {
            Files.writeString(home.resolve(odd), "x");
        }
        try (Stream<Path> found = Files.list(home)) {
            assertEquals(names.stream().sorted().toList(), found.map(path -> path.getFileName().toString()).sorted().toList());
        }
        Process list = new ProcessBuilder("shoal", "cat", "shoal:" + home + "/\uD83D\uDC1F").start();
        // Check the output only in a UTF-8 locale. In others, the JVM may be unable to pass the non-ASCII name as an
        // argument.
        if (System.getProperty("sun.jnu.encoding").equals("UTF-8")) {
            assertEquals("x", new String(list.getInputStream().readAllBytes(), StandardCharsets.UTF_8));
        }
        for (String odd : names) {
            Files.delete(home.resolve(odd));
        }
        Files.delete(home);
    }

    @Test
    public void whereBytesAre() throws IOException {
        Path file = Files.write(home.resolve("file"), random(1000));
        List<Location> places = Client.of(file).locate(file.toString(), 0, Long.MAX_VALUE);
        assertEquals(1, places.size());
        assertEquals(1000, places.get(0).size());
        assertEquals(2, places.get(0).hosts().size());
    }

    /** As on a local disk, written data must survive if a program exits without closing the file. */
    @Test
    public void exitWithoutClose() throws Exception {
        Path file = home.resolve("file");
        Process program = program(Leaver.class, file).inheritIO().start();
        assertTrue(program.waitFor(60, TimeUnit.SECONDS));
        assertEquals(0, program.exitValue());
        assertEquals("written", Files.readString(file));
    }

    @Test
    public void writesOutliveAKilledProgram() throws Exception {
        assertEquals(0, program(Halter.class, home).inheritIO().start().waitFor());
        for (String name : new String[] {"channel", "stream", "writer"}) {
            assertEquals("written", Files.readString(home.resolve(name)), name);
        }
    }

    /** A program that writes in each way, and ends without closing its files or running any shutdown hook. */
    public static final class Halter {
        private Halter() {}

        public static void main(String[] arguments) throws IOException {
            Path folder = Path.of(URI.create(arguments[0]));
            byte[] bytes = "written".getBytes(StandardCharsets.US_ASCII);
            Files.newByteChannel(folder.resolve("channel"), CREATE, WRITE).write(ByteBuffer.wrap(bytes));
            Files.newOutputStream(folder.resolve("stream")).write(bytes);
            Files.newBufferedWriter(folder.resolve("writer")).append("written").flush();
            Runtime.getRuntime().halt(0);
        }
    }

    /**
     * A program that writes a file and exits without closing it, while one of its threads keeps making calls and
     * another waits for an unreachable server.
     */
    public static final class Leaver {
        private Leaver() {}

        public static void main(String[] arguments) throws IOException {
            Path file = Path.of(URI.create(arguments[0]));
            Thread busy = new Thread(() -> {
                while (true) {
                    Files.exists(file.resolveSibling("other"));
                }
            });
            busy.setDaemon(true);
            busy.start();
            URI absent = absent(new Socket());
            Thread waiting = new Thread(() -> Path.of(absent));
            waiting.setDaemon(true);
            waiting.start();
            Client.of(file).open(file.toString(), Set.of(CREATE, WRITE), 0644)
                    .write(ByteBuffer.wrap("written".getBytes(StandardCharsets.US_ASCII)), 0);
            System.exit(0);
        }
    }

    @Test
    public void anotherClusterThatIsNotThere() throws IOException {
        IOException error;
        try (Socket nobody = new Socket()) {
            URI absent = absent(nobody);
            error = assertThrows(IOException.class, () -> FileSystems.newFileSystem(absent, Map.of("timeout", "0.1")));
            assertTrue(error.getMessage().contains(absent.getAuthority()), error.getMessage());
        }
        error = assertThrows(IOException.class, () -> FileSystems.newFileSystem(URI.create("shoal://x"), Map.of("colour", 1)));
        assertTrue(error.getMessage().contains("colour"), error.getMessage());
    }
}
