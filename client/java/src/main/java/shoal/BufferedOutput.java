package shoal;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.util.Set;

/**
 * A stream whose writes stay in the library's buffer until it is flushed or closed. Files.write, Files.copy and
 * Files.newBufferedWriter write in pieces of a few KiB, and would be slow if each piece waited for the servers. They
 * promise nothing before their flush or close.
 */
final class BufferedOutput extends OutputStream {
    private static final Set<String> USERS = Set.of("write", "copy", "newBufferedWriter");
    private static final int FRAMES = 4; // this class, the provider, Files.newOutputStream, and its caller

    private final ClusterChannel channel;

    BufferedOutput(ClusterChannel channel) {
        this.channel = channel;
    }

    /** Returns whether one of those methods of Files asks the provider for a stream. No argument tells that. */
    static boolean isWanted() {
        return StackWalker.getInstance().walk(frames -> frames.limit(FRAMES).anyMatch(
                frame -> frame.getClassName().equals(Files.class.getName()) && USERS.contains(frame.getMethodName())));
    }

    @Override
    public void write(int one) throws IOException {
        write(new byte[] {(byte) one});
    }

    @Override
    public void write(byte[] from, int at, int size) throws IOException {
        channel.put(ByteBuffer.wrap(from, at, size));
    }

    @Override
    public void flush() throws IOException {
        channel.flush();
    }

    @Override
    public void close() throws IOException {
        channel.close();
    }
}
