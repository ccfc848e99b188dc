import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;

import java.io.IOException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Scanner;

/**
 * The Java rows of api_bench.py: ApiRows.java MOUNT. Reads lines "mount|shoal ROW DIR SIZE", and prints the seconds that
 * each took. Both sides run the same calls of java.nio.file.
 */
class ApiRows {
    static final int PIECE = 1 << 20, SMALL = 4096;

    public static void main(String[] arguments) throws Exception {
        for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
            boolean mounted = input.next().equals("mount");
            String row = input.next(), name = input.next();
            long size = input.nextLong();
            Path directory = mounted ? Path.of(arguments[0] + name) : Path.of(URI.create("shoal:" + name));
            Files.createDirectories(directory);
            long begin = System.nanoTime();
            switch (row) {
                case "write_large" -> writeLarge(directory.resolve("large"), size);
                case "read_large" -> readLarge(directory.resolve("large"), size);
                case "write_small" -> writeSmall(directory, size, mounted);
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
        ProcessBuilder sync = new ProcessBuilder("shoal", "sync").redirectOutput(ProcessBuilder.Redirect.DISCARD);
        if (mounted) sync.command().add(directory.toString());
        if (sync.start().waitFor() != 0) throw new IOException("shoal sync failed");
    }

    static void readSmall(Path directory, long count) throws IOException {
        for (long number = 0; number < count; number++) {
            Path path = directory.resolve("" + number);
            if (Files.readAllBytes(path).length != SMALL) throw new IOException(path + " has the wrong size");
        }
    }
}
