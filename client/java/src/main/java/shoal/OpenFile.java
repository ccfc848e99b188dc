package shoal;

import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ReadOnlyBufferException;
import java.nio.channels.ClosedChannelException;

/**
 * A file that is open. Any thread may use it, several at once; closing waits for them.
 *
 * <p>Written bytes are seen by everybody at once. They are gathered in this process for at most a second, and lost if it is
 * killed before {@link #flush}, {@link #sync} or {@link #close} has returned; after a sync they survive a power cut.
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

    /** Fewer bytes than asked for only at the end; -1: nothing is there. */
    public int read(byte[] to, int at, int size, long offset) throws IOException {
        java.util.Objects.checkFromIndexSize(at, size, to.length);
        int done = size == 0 ? 0 : use(file -> Native.read(file, to, at, size, offset));
        return done == 0 && size > 0 ? -1 : done;
    }

    /** The same. The buffer's position moves on; one that is direct saves a copy. */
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

    /** All of it, or it fails. In a file that was opened with APPEND it goes to the end instead, up to 16 MiB in one piece. */
    public void write(byte[] from, int at, int size, long offset) throws IOException {
        java.util.Objects.checkFromIndexSize(at, size, from.length);
        run(file -> Native.write(file, from, at, size, offset, appends));
    }

    /** The same; the buffer's position moves to its limit. */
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
     * Puts a record of up to 16 MiB at the end, whoever else appends anywhere, and gives the offset at which it begins. It is
     * part of the file as a whole, once, or not at all, whatever process or server dies meanwhile. Each call waits for the
     * servers; {@link #write} in a file that was opened with APPEND does not.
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

    /** Cuts, or grows with zeros. */
    public void truncate(long size) throws IOException {
        run(file -> Native.ftruncate(file, size));
    }

    /** What was written is at the servers: it survives the end of this process. */
    public void flush() throws IOException {
        run(Native::flush);
    }

    /** What was written survives a power cut; `withTimes`: the file's times, too. */
    public void sync(boolean withTimes) throws IOException {
        run(file -> Native.fsync(file, withTimes));
    }

    /** Copies to another file of the same cluster, from server to server. Gives the bytes; fewer only at the end. */
    public long copyTo(long offset, OpenFile to, long toOffset, long size) throws IOException {
        return use(from -> to.use(into -> Native.copyRange(from, offset, into, toOffset, size)));
    }

    /** Where data, or else a hole, begins at or after `offset`; -1: nowhere. */
    long seek(long offset, boolean data) throws IOException {
        return use(file -> Native.seek(file, offset, data));
    }

    /** Locks a range against all others, wherever they are. `size` 0: to the end, wherever that will be. */
    boolean lock(boolean shared, long offset, long size, boolean wait) throws IOException {
        return use(file -> Native.lock(file, shared ? 0 : 1, offset, size, wait)); // F_RDLCK, F_WRLCK
    }

    void unlock(long offset, long size) throws IOException {
        run(file -> Native.lock(file, 2, offset, size, true)); // F_UNLCK
    }

    /** An error of writing that nobody has been told of yet comes here. */
    @Override
    public void close() throws IOException {
        handle.end();
    }
}
