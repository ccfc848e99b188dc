package shoal;

import java.io.Closeable;
import java.io.IOException;
import java.nio.file.ClosedDirectoryStreamException;

/** Reads a directory's entries in batches, in no order. One thread at a time may read; any may close it. */
public final class Directory implements Closeable {
    private static final int PART = 500;

    private final String cluster;
    private final Handle handle;
    private final byte[][] names = new byte[PART][];
    private long[] stats;
    private int next;
    private int count;
    private boolean complete;

    /** A name and its file's attributes at the time of listing. Symbolic links are not followed. */
    public record Entry(String name, Attributes attributes) {}

    Directory(String cluster, long opened) {
        this.cluster = cluster;
        handle = Handle.of(this, opened, Native::closedir);
    }

    /** Returns the next entry, or null at the end. */
    public Entry next() throws IOException {
        if (next == count && !complete) {
            stats = new long[PART * Native.STAT]; // a new array, since entries already returned still use the old one
            count = handle.use(directory -> Native.readdir(directory, names, stats), ClosedDirectoryStreamException::new);
            next = 0;
            complete = count < PART;
        }
        if (next == count) {
            return null;
        }
        Entry entry = new Entry(Names.decode(names[next]), new Attributes(cluster, stats, next * Native.STAT));
        next++;
        return entry;
    }

    @Override
    public void close() throws IOException {
        handle.end();
    }
}
