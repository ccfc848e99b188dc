package shoal;

import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ReadOnlyBufferException;
import java.nio.channels.ClosedChannelException;

/**
 * A file that is open. Any thread may use it, several at once; closing waits for them.
 *
 * <p>Writes are visible to all clients at once. They are buffered in this process, and sent after about a second. They
 * can be lost if it is killed before {@link #flush}, {@link #sync} or (unless the option flush_on_close is off) {@link
 * #close} has returned. After a sync they survive a power cut.
 */
public final class OpenFile implements Closeable {
    private final String cluster;
    private final Handle handle;
    private final boolean appends;

    OpenFile(String cluster, long opened, boolean appends) {
        this.appends = appends;
        this.cluster = cluster;
        handle = Handle.of(this, opened, Native::close);
    }

    private <T> T use(Handle.Call<T> call) throws IOException {
        return handle.use(call, ClosedChannelException::new);
    }

    private void run(Handle.Action call) throws IOException {
        use(file -> {
            call.with(file);
            return null;
        });
    }

    /** Reads at `offset` and returns the count, which is short at the end of the file, and -1 at or past the end. */
    public int read(byte[] to, int at, int size, long offset) throws IOException {
        java.util.Objects.checkFromIndexSize(at, size, to.length);
        int done = size == 0 ? 0 : use(file -> Native.read(file, to, at, size, offset));
        return done == 0 && size > 0 ? -1 : done;
    }

    /** Reads at `offset` into `to` and advances its position. Returns -1 at the end. A direct buffer saves a copy. */
    public int read(ByteBuffer to, long offset) throws IOException {
        if (to.isReadOnly()) {
            throw new ReadOnlyBufferException();
        }
        int at = to.position();
        int size = to.remaining();
        int done;
        if (to.isDirect()) {
            done = size == 0 ? 0 : use(file -> Native.readBuffer(file, to, at, size, offset));
            done = done == 0 && size > 0 ? -1 : done;
        } else {
            done = read(to.array(), to.arrayOffset() + at, size, offset);
        }
        to.position(at + Math.max(done, 0));
        return done;
    }

    /**
     * Writes all `size` bytes at `offset`, or throws. If the file was opened with APPEND, writes at the end instead,
     * atomically for up to 16 MiB.
     */
    public void write(byte[] from, int at, int size, long offset) throws IOException {
        java.util.Objects.checkFromIndexSize(at, size, from.length);
        run(file -> Native.write(file, from, at, size, offset, appends));
    }

    /**
     * Writes the buffer's remaining bytes at `offset` (with APPEND, at the end), and moves its position to its limit.
     */
    public void write(ByteBuffer from, long offset) throws IOException {
        int at = from.position();
        int size = from.remaining();
        if (from.isDirect()) {
            run(file -> Native.writeBuffer(file, from, at, size, offset));
            from.position(at + size);
        } else {
            byte[] bytes = bytes(from);
            write(bytes, from.hasArray() ? from.arrayOffset() + at : 0, size, offset);
            from.position(at + size);
        }
    }

    /**
     * Appends a record of up to 16 MiB and returns its offset. It is atomic even if other clients append, or a process
     * or server dies: the record appears whole and once, or not at all. Each call waits for the servers, unlike {@link
     * #write} on a file that was opened with APPEND.
     */
    public long append(byte[] from, int at, int size) throws IOException {
        java.util.Objects.checkFromIndexSize(at, size, from.length);
        return use(file -> Native.append(file, from, at, size));
    }

    public long append(ByteBuffer from) throws IOException {
        int at = from.position();
        int size = from.remaining();
        long begin = append(bytes(from), from.hasArray() ? from.arrayOffset() + at : 0, size);
        from.position(at + size);
        return begin;
    }

    // The array behind a buffer, or a copy of what remains in one that has none.
    private static byte[] bytes(ByteBuffer from) {
        if (from.hasArray()) {
            return from.array();
        }
        byte[] copy = new byte[from.remaining()];
        from.duplicate().get(copy);
        return copy;
    }

    public Attributes attributes() throws IOException {
        long[] numbers = new long[Native.STAT];
        run(file -> Native.fstat(file, numbers));
        return new Attributes(cluster, numbers, 0);
    }

    /** Sets the file's size, cutting it or extending it with zeros. */
    public void truncate(long size) throws IOException {
        run(file -> Native.ftruncate(file, size));
    }

    /** Sends buffered writes to the servers, so that they survive the end of this process. */
    public void flush() throws IOException {
        run(Native::flush);
    }

    /** Makes what was written survive a power cut, and with `withTimes` the file's times too. */
    public void sync(boolean withTimes) throws IOException {
        run(file -> Native.fsync(file, withTimes));
    }

    /**
     * Copies a range to a file that is open on the same connection, where possible from server to server. Returns the
     * number of bytes copied, which is short only at the end of this file.
     */
    public long copyTo(long offset, OpenFile to, long toOffset, long size) throws IOException {
        return use(from -> to.use(into -> Native.copyRange(from, offset, into, toOffset, size)));
    }

    /** Returns the offset of the next data (if `data`) or hole at or after `offset`, or -1 if there is none. */
    long seek(long offset, boolean data) throws IOException {
        return use(file -> Native.seek(file, offset, data));
    }

    /** Locks a range across the whole cluster. A `size` of 0 means to the end of the file, however it grows. */
    boolean lock(boolean shared, long offset, long size, boolean wait) throws IOException {
        return use(file -> Native.lock(file, shared ? 0 : 1, offset, size, wait)); // F_RDLCK, F_WRLCK
    }

    void unlock(long offset, long size) throws IOException {
        run(file -> Native.lock(file, 2, offset, size, true)); // F_UNLCK
    }

    /** Closes the file. Unless flush_on_close is off, throws any unreported error of an earlier buffered write. */
    @Override
    public void close() throws IOException {
        handle.end();
    }
}
