import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;

import java.io.IOException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Scanner;
import shoal.Client;
import shoal.ShoalFileSystemProvider;

/**
 * The Java benchmarks of api_bench.py. Usage: ApiRows.java MOUNT. For each input line "mount|shoal ROW DIR SIZE", runs
 * the workload ROW through the FUSE mount or through libshoal, and prints the seconds it took. Both use the same
 * java.nio.file calls.
 */
class ApiRows {
    static final int PIECE = 1 << 20, SMALL = 4096;

    public static void main(String[] arguments) throws Exception {
        FileSystem waiting = new ShoalFileSystemProvider().newFileSystem(URI.create("shoal:/"), Map.of());
        FileSystem behind = FileSystems.newFileSystem(URI.create("shoal:/"), Map.of("flush_on_close", false));
        for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
            boolean mounted = input.next().equals("mount");
            String row = input.next(), name = input.next();
            long size = input.nextLong();
            Path directory = mounted ? Path.of(arguments[0] + name)
                    : (row.endsWith("behind") ? behind : waiting).getPath(name);
            Files.createDirectories(directory);
            long begin = System.nanoTime();
            switch (row) {
                case "write_large" -> writeLarge(directory.resolve("large"), size);
                case "read_large" -> readLarge(directory.resolve("large"), size);
                case "write_small", "write_small_behind" -> writeSmall(directory, size, mounted);
                default -> readSmall(directory, size);
            }
            System.out.println((System.nanoTime() - begin) / 1e9);
        }
    }

    static void writeLarge(Path path, long size) throws IOException {
        ByteBuffer piece = ByteBuffer.allocateDirect(PIECE);
        try (FileChannel file = FileChannel.open(path, CREATE, WRITE)) {
            for (long written = 0; written < size; ) written += file.write(piece.clear());
            file.force(true);
        }
    }

    static void readLarge(Path path, long size) throws IOException {
        ByteBuffer piece = ByteBuffer.allocateDirect(PIECE);
        try (FileChannel file = FileChannel.open(path)) {
            for (int got; (got = file.read(piece.clear())) > 0; ) size -= got;
        }
        if (size != 0) throw new IOException(path + " has the wrong size");
    }

    static void writeSmall(Path directory, long count, boolean mounted) throws IOException, InterruptedException {
        byte[] bytes = new byte[SMALL];
        for (long number = 0; number < count; number++) Files.write(directory.resolve("" + number), bytes);
        if (!mounted) {
            Client.of(directory).sync();
            return;
        }
        ProcessBuilder sync = new ProcessBuilder("shoal", "sync", directory.toString());
        if (sync.redirectOutput(ProcessBuilder.Redirect.DISCARD).start().waitFor() != 0) {
            throw new IOException("shoal sync failed");
        }
    }

    static void readSmall(Path directory, long count) throws IOException {
        for (long number = 0; number < count; number++) {
            Path path = directory.resolve("" + number);
            if (Files.readAllBytes(path).length != SMALL) throw new IOException(path + " has the wrong size");
        }
    }
}
