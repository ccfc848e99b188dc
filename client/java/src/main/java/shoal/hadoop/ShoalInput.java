package shoal.hadoop;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import org.apache.hadoop.fs.ByteBufferPositionedReadable;
import org.apache.hadoop.fs.ByteBufferReadable;
import org.apache.hadoop.fs.CanUnbuffer;
import org.apache.hadoop.fs.FSExceptionMessages;
import org.apache.hadoop.fs.FSInputStream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.StreamCapabilities;
import shoal.OpenFile;

/** Hadoop's input stream for a Shoal file. Several threads may do positioned reads at once. */
final class ShoalInput extends FSInputStream
        implements ByteBufferReadable, ByteBufferPositionedReadable, CanUnbuffer, StreamCapabilities {
    private final OpenFile file;
    private final FileSystem.Statistics statistics;
    private final int most;
    private long position;
    private byte[] buffer; // holds `size` bytes of the file, from offset `begin`
    private long begin;
    private int size;
    private boolean closed;

    /** Reads of fewer than `most` bytes are served from a buffer of that size. */
    ShoalInput(OpenFile file, FileSystem.Statistics statistics, int most) {
        this.file = file;
        this.statistics = statistics;
        this.most = most;
    }

    private void needOpen() throws IOException {
        if (closed) {
            throw new IOException(FSExceptionMessages.STREAM_IS_CLOSED);
        }
    }

    private int count(int done) {
        if (done > 0 && statistics != null) {
            statistics.incrementBytesRead(done);
        }
        return done;
    }

    /** Refills the buffer unless it already holds the byte at `position`. Returns false at the end of the file. */
    private boolean fill() throws IOException {
        if (position >= begin && position < begin + size) {
            return true;
        }
        if (buffer == null) {
            buffer = new byte[most];
        }
        size = 0; // leave the buffer empty if the read throws
        begin = position;
        size = Math.max(count(file.read(buffer, 0, most, position)), 0);
        return size > 0;
    }

    @Override
    public synchronized int read() throws IOException {
        needOpen();
        return fill() ? buffer[(int) (position++ - begin)] & 0xff : -1;
    }

    @Override
    public synchronized int read(byte[] to, int at, int length) throws IOException {
        java.util.Objects.checkFromIndexSize(at, length, to.length);
        return read(ByteBuffer.wrap(to, at, length));
    }

    @Override
    public synchronized int read(ByteBuffer to) throws IOException {
        needOpen();
        int wanted = to.remaining();
        if (wanted == 0) {
            return 0;
        }
        boolean buffered = position >= begin && position < begin + size;
        int done;
        if (!buffered && wanted >= most) {
            done = count(file.read(to, position));
        } else if (fill()) {
            int at = (int) (position - begin);
            done = Math.min(wanted, size - at);
            to.put(buffer, at, done);
        } else {
            done = -1;
        }
        position += Math.max(done, 0);
        return done;
    }

    @Override
    public int read(long offset, byte[] to, int at, int length) throws IOException {
        needOpen();
        validatePositionedReadArgs(offset, to, at, length);
        return length == 0 ? 0 : count(file.read(to, at, length, offset));
    }

    @Override
    public int read(long offset, ByteBuffer to) throws IOException {
        needOpen();
        if (offset < 0) {
            throw new EOFException(FSExceptionMessages.NEGATIVE_SEEK);
        }
        return to.hasRemaining() ? count(file.read(to, offset)) : 0;
    }

    @Override
    public void readFully(long offset, ByteBuffer to) throws IOException {
        for (long at = offset; to.hasRemaining();) {
            int done = read(at, to);
            if (done < 0) {
                throw new EOFException(FSExceptionMessages.EOF_IN_READ_FULLY);
            }
            at += done;
        }
    }

    /** Allows seeking past the end, since the file may grow. */
    @Override
    public synchronized void seek(long wanted) throws IOException {
        needOpen();
        if (wanted < 0) {
            throw new EOFException(FSExceptionMessages.NEGATIVE_SEEK + " " + wanted);
        }
        position = wanted;
    }

    @Override
    public synchronized long getPos() {
        return position;
    }

    /** Does nothing: the native library switches to another replica by itself. */
    @Override
    public boolean seekToNewSource(long wanted) {
        return false;
    }

    @Override
    public synchronized long skip(long count) throws IOException {
        needOpen();
        long skipped = Math.max(Math.min(count, file.attributes().size() - position), 0);
        position += skipped;
        return skipped;
    }

    @Override
    public synchronized int available() throws IOException {
        needOpen();
        return (int) Math.max(Math.min(file.attributes().size() - position, Integer.MAX_VALUE), 0);
    }

    @Override
    public synchronized void unbuffer() {
        buffer = null;
        size = 0;
    }

    @Override
    public boolean hasCapability(String capability) {
        return switch (capability.toLowerCase(java.util.Locale.ROOT)) {
            case StreamCapabilities.READBYTEBUFFER, StreamCapabilities.PREADBYTEBUFFER, StreamCapabilities.UNBUFFER -> true;
            default -> false;
        };
    }

    @Override
    public synchronized void close() throws IOException {
        closed = true;
        unbuffer();
        file.close();
    }
}
