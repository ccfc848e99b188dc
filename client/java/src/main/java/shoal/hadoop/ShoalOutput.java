package shoal.hadoop;

import java.io.IOException;
import java.io.OutputStream;
import java.util.Arrays;
import java.util.Set;
import org.apache.hadoop.fs.FSExceptionMessages;
import org.apache.hadoop.fs.StreamCapabilities;
import org.apache.hadoop.fs.Syncable;
import shoal.OpenFile;

/**
 * Hadoop's output stream for a Shoal file. Bytes are visible to others after flush(), survive this process after
 * hflush(), and survive a power cut after hsync(). After an error nothing more is written and close() fails, so that
 * nobody mistakes the file for complete.
 */
final class ShoalOutput extends OutputStream implements Syncable, StreamCapabilities {
    private static final int FIRST = 8 << 10;
    private static final int MOST = 1 << 20;

    private final OpenFile file;
    private final boolean syncs;
    private final Set<ShoalOutput> open;
    private byte[] buffer = new byte[FIRST];
    private int used;
    private long position;
    private IOException failure;
    private boolean closed;

    /** If `syncs`, close() also does an hsync(). {@link #of} adds the stream to `open`, and close() removes it. */
    private ShoalOutput(OpenFile file, boolean syncs, Set<ShoalOutput> open) {
        this.file = file;
        this.syncs = syncs;
        this.open = open;
    }

    static ShoalOutput of(OpenFile file, boolean syncs, Set<ShoalOutput> open) {
        ShoalOutput output = new ShoalOutput(file, syncs, open);
        open.add(output);
        return output;
    }

    private interface Step {
        void run() throws IOException;
    }

    private void run(Step step) throws IOException {
        if (closed) {
            throw new IOException(FSExceptionMessages.STREAM_IS_CLOSED);
        }
        if (failure != null) {
            throw new IOException("an earlier write failed: " + failure.getMessage(), failure);
        }
        try {
            step.run();
        } catch (IOException error) {
            failure = Translated.ofQuota(error);
            throw failure;
        }
    }

    private void put(byte[] from, int at, int length) throws IOException {
        file.write(from, at, length, position);
        position += length;
    }

    private void drain() throws IOException {
        if (used > 0) {
            put(buffer, 0, used);
            used = 0;
        }
    }

    @Override
    public void write(int b) throws IOException {
        write(new byte[] {(byte) b}, 0, 1);
    }

    @Override
    public synchronized void write(byte[] from, int at, int length) throws IOException {
        java.util.Objects.checkFromIndexSize(at, length, from.length);
        run(() -> {
            if (length > MOST - used) {
                drain();
            }
            if (length >= MOST) {
                put(from, at, length);
                return;
            }
            if (used + length > buffer.length) {
                buffer = Arrays.copyOf(buffer, Math.min(Math.max(2 * buffer.length, used + length), MOST));
            }
            System.arraycopy(from, at, buffer, used, length);
            used += length;
        });
    }

    /** Does nothing after close(), rather than throwing: streams that wrap this one flush it when they are closed. */
    @Override
    public synchronized void flush() throws IOException {
        if (!closed) {
            run(this::drain);
        }
    }

    @Override
    public synchronized void hflush() throws IOException {
        run(() -> {
            drain();
            file.flush();
        });
    }

    @Override
    public synchronized void hsync() throws IOException {
        run(() -> {
            drain();
            file.sync(true);
        });
    }

    @Override
    public boolean hasCapability(String capability) {
        return switch (capability.toLowerCase(java.util.Locale.ROOT)) {
            case "hflush", StreamCapabilities.HSYNC -> true;
            default -> false;
        };
    }

    @Override
    public synchronized void close() throws IOException {
        if (closed) {
            return;
        }
        try {
            run(syncs ? this::hsync : this::drain);
        } finally {
            open.remove(this);
            closed = true;
            buffer = null;
            closeFile();
        }
    }

    private void closeFile() throws IOException {
        try {
            file.close();
        } catch (IOException error) {
            throw Translated.ofQuota(error);
        }
    }
}
