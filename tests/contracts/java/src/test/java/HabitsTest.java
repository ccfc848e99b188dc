import static java.nio.file.StandardCopyOption.COPY_ATTRIBUTES;
import static java.nio.file.StandardCopyOption.REPLACE_EXISTING;
import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.DELETE_ON_CLOSE;
import static java.nio.file.StandardOpenOption.READ;
import static java.nio.file.StandardOpenOption.WRITE;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.FileChannel;
import java.nio.file.AccessDeniedException;
import java.nio.file.FileSystem;
import java.nio.file.FileSystemException;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.Timeout;

/**
 * Tests behaviour of local files that programs rely on, where a difference in Shoal would lose data or cause a hang.
 */
@Timeout(value = 60, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
public class HabitsTest {
    private Path home;
    private Path file;

    @BeforeEach
    public void makeHome(TestInfo test) throws IOException {
        Path all = Files.createDirectories(Path.of(URI.create("shoal:/habits")));
        home = Files.createTempDirectory(all, test.getTestMethod().orElseThrow().getName());
        file = Files.writeString(home.resolve("file"), "kept");
    }

    /** Opens the test's cluster as a second FileSystem, by naming its metaserver in the URI. */
    private static FileSystem another(Map<String, String> options) throws IOException {
        return FileSystems.newFileSystem(URI.create("shoal://" + FilesTest.meta()), options);
    }

    @Test
    public void deleteOnCloseDeletesOnlyItsOwn() throws IOException {
        try (FileChannel channel = FileChannel.open(file, READ, WRITE, DELETE_ON_CLOSE)) {
            Files.writeString(file, "a later one");
            assertEquals(4, channel.read(ByteBuffer.allocate(100)));
        }
        assertEquals("a later one", Files.readString(file));
    }

    @Test
    public void directoriesCanBeForced() throws IOException {
        FileChannel directory = FileChannel.open(home);
        directory.force(true);
        assertThrows(IOException.class, () -> directory.read(ByteBuffer.allocate(1)));
        directory.close();
        assertThrows(ClosedChannelException.class, () -> directory.force(true));
    }

    @Test
    public void aFileThatIsMovedOntoItselfStays() throws IOException {
        try (FileSystem other = another(Map.of())) {
            Files.move(file, other.getPath(file.toString()), REPLACE_EXISTING);
            assertEquals("kept", Files.readString(file));
            Files.move(file, other.getPath(home.toString(), "moved"));
        }
        assertFalse(Files.exists(file));
        assertEquals("kept", Files.readString(home.resolve("moved")));
    }

    @Test
    public void linksDoNotCrossFileSystems() throws IOException {
        Path inner = Files.createDirectory(home.resolve("inner"));
        Files.createDirectories(inner.resolve(home.getRoot().relativize(home)));
        try (FileSystem other = another(Map.of("root", inner.toString()))) {
            Path namesake = Files.writeString(other.getPath(file.toString()), "another");
            assertThrows(FileSystemException.class, () -> Files.createLink(home.resolve("link"), namesake));
        }
    }

    @Test
    public void whatFailsReplacesNothing() throws IOException {
        assertThrows(FileSystemException.class, () -> Files.move(home, file, REPLACE_EXISTING));
        Files.setAttribute(Files.createFile(home.resolve("secret")), "unix:mode", 0600);
        Files.setAttribute(home, "unix:mode", 0777);
        try (FileSystem other = another(Map.of("uid", "54321", "gid", "54321", "root", home.toString()))) {
            assertThrows(AccessDeniedException.class, () -> Files.copy(other.getPath("secret"), other.getPath("file"), REPLACE_EXISTING));
        }
        assertEquals("kept", Files.readString(file));
    }

    @Test
    public void copiesKeepHolesAndAttributes() throws IOException {
        long far = 1L << 50;
        try (FileChannel channel = FileChannel.open(file, WRITE)) {
            channel.write(ByteBuffer.wrap(new byte[] {7}), far);
            channel.write(ByteBuffer.wrap(new byte[] {8}), 2 * far);
            channel.truncate(far + far / 2);
        }
        Files.setAttribute(file, "user:colour", new byte[] {1});
        try (FileSystem other = another(Map.of())) {
            for (Path copy : List.of(home.resolve("near"), other.getPath(home.toString(), "far"))) {
                try (FileChannel channel = FileChannel.open(Files.copy(file, copy, COPY_ATTRIBUTES, COPY_ATTRIBUTES))) {
                    ByteBuffer read = ByteBuffer.allocate(3);
                    channel.read(read, far - 1);
                    assertArrayEquals(new byte[] {0, 7, 0}, read.array());
                    assertEquals(far + far / 2, channel.size());
                }
                assertArrayEquals(new byte[] {1}, (byte[]) Files.getAttribute(copy, "user:colour", LinkOption.NOFOLLOW_LINKS));
            }
        }
    }

    @Test
    public void transfersEndAndLoseNothing() throws IOException {
        try (FileChannel from = FileChannel.open(file); FileChannel to = FileChannel.open(file, APPEND)) {
            assertEquals(4, from.transferTo(0, 1000, to));
        }
        InputStream breaks = new InputStream() {
            private int left = 3;

            @Override
            public int read() throws IOException {
                if (left-- <= 0) {
                    throw new IOException("broken");
                }
                return 'x';
            }
        };
        try (FileChannel to = FileChannel.open(file, WRITE)) {
            assertThrows(IOException.class, () -> to.transferFrom(Channels.newChannel(breaks), 0, 1000));
        }
        assertEquals("xxxtkept", Files.readString(file));
    }

    /** Concurrent appends must not interleave, whether a record is passed in one large buffer or in two buffers. */
    @Test
    public void whatIsAppendedStaysInOnePiece() throws Exception {
        int size = (1 << 20) + 10;
        Path log = home.resolve("log");
        List<FutureTask<Void>> writers = new ArrayList<>();
        for (int i = 0; i < 4; i++) {
            byte[] record = new byte[size];
            Arrays.fill(record, (byte) i);
            writers.add(start(() -> {
                try (FileChannel channel = FileChannel.open(log, CREATE, APPEND)) {
                    for (int n = 0; n < 2; n++) {
                        channel.write(ByteBuffer.wrap(record));
                        channel.write(new ByteBuffer[] {ByteBuffer.wrap(record, 0, 5), ByteBuffer.wrap(record, 5, size - 5)});
                    }
                }
                return null;
            }));
        }
        for (FutureTask<Void> writer : writers) {
            writer.get();
        }
        byte[] all = Files.readAllBytes(log);
        assertEquals(16 * size, all.length);
        assertTrue(java.util.stream.IntStream.range(0, all.length).allMatch(at -> all[at] == all[at - at % size]));
    }

    private static <T> FutureTask<T> start(java.util.concurrent.Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        Thread thread = new Thread(task);
        thread.setDaemon(true);
        thread.start();
        return task;
    }

    @Test
    public void closingEndsTheWaitForALock() throws Exception {
        Process holder = FilesTest.program(FilesTest.Holder.class, file).start();
        try {
            assertEquals('L', holder.getInputStream().read());
            FileChannel channel = FileChannel.open(file, WRITE);
            FutureTask<?> waiter = start(channel::lock);
            while (Thread.getAllStackTraces().values().stream().noneMatch(
                    stack -> stack.length > 0 && stack[0].isNativeMethod() && stack[0].getMethodName().equals("lock"))) {
                Thread.yield();
            }
            channel.close();
            assertTrue(assertThrows(ExecutionException.class, waiter::get).getCause() instanceof ClosedChannelException);
        } finally {
            holder.destroy();
        }
    }

    @Test
    public void theJvmFindsNoFaultWithTheNativeCalls() throws Exception {
        Process program = FilesTest.program(Failer.class, home).redirectErrorStream(true).start();
        assertEquals("", new String(program.getInputStream().readAllBytes()).lines()
                .filter(line -> line.contains("in native method") || line.contains("JNI")).findFirst().orElse(""));
        assertEquals(0, program.waitFor());
    }

    /**
     * A program that connects with many options and makes calls that fail, so that -Xcheck:jni checks those native
     * paths.
     */
    public static final class Failer {
        private Failer() {}

        public static void main(String[] arguments) throws IOException {
            Map<String, String> options = new HashMap<>(Map.of("name", "failer", "root", "/", "timeout", "60", "groups", "1"));
            options.putAll(Map.of("read_ahead", "0", "write_memory", "10000000", "flush_on_close", "1", "meta", FilesTest.meta()));
            URI home = URI.create(arguments[0]);
            FileSystems.newFileSystem(home, options);
            assertFalse(Files.exists(Path.of(home).resolve("missing")));
            assertThrows(IOException.class, () -> Files.delete(Path.of(home)));
        }
    }
}
