package shoal;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.MappedByteBuffer;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.channels.NonWritableChannelException;
import java.nio.channels.ReadableByteChannel;
import java.nio.channels.WritableByteChannel;

/** A channel on a directory. Programs open one to call force(), so that new names in it survive a power cut. */
final class DirectoryChannel extends FileChannel {
    private final Client client;
    private final String path;
    private final long size;
    private volatile long position;

    DirectoryChannel(Client client, String path) throws IOException {
        client.checkAccess(path, 4);
        this.client = client;
        this.path = path;
        size = client.attributes(path, true).size();
    }

    private void needOpen() throws IOException {
        if (!isOpen()) {
            throw new ClosedChannelException();
        }
    }

    private IOException noFile() throws IOException {
        needOpen();
        return new ShoalException(path, null, "it is a directory", Errors.EISDIR);
    }

    private NonWritableChannelException notWritable() throws IOException {
        needOpen();
        return new NonWritableChannelException();
    }

    /** Syncs the whole file system, because the library can't sync a single directory. */
    @Override
    public void force(boolean withTimes) throws IOException {
        needOpen();
        client.sync();
    }

    @Override
    public long size() throws IOException {
        needOpen();
        return size;
    }

    @Override
    public long position() throws IOException {
        needOpen();
        return position;
    }

    @Override
    public FileChannel position(long wanted) throws IOException {
        needOpen();
        if (wanted < 0) {
            throw new IllegalArgumentException("the position is negative");
        }
        position = wanted;
        return this;
    }

    @Override
    public int read(ByteBuffer to) throws IOException {
        throw noFile();
    }

    @Override
    public long read(ByteBuffer[] buffers, int offset, int length) throws IOException {
        throw noFile();
    }

    @Override
    public int read(ByteBuffer to, long offset) throws IOException {
        throw noFile();
    }

    @Override
    public long transferTo(long offset, long count, WritableByteChannel to) throws IOException {
        throw noFile();
    }

    @Override
    public MappedByteBuffer map(MapMode mode, long offset, long count) throws IOException {
        throw noFile();
    }

    @Override
    public FileLock lock(long offset, long count, boolean shared) throws IOException {
        if (shared) {
            throw noFile();
        }
        throw notWritable();
    }

    @Override
    public FileLock tryLock(long offset, long count, boolean shared) throws IOException {
        return lock(offset, count, shared);
    }

    @Override
    public int write(ByteBuffer from) throws IOException {
        throw notWritable();
    }

    @Override
    public long write(ByteBuffer[] buffers, int offset, int length) throws IOException {
        throw notWritable();
    }

    @Override
    public int write(ByteBuffer from, long offset) throws IOException {
        throw notWritable();
    }

    @Override
    public long transferFrom(ReadableByteChannel from, long offset, long count) throws IOException {
        throw notWritable();
    }

    @Override
    public FileChannel truncate(long wanted) throws IOException {
        throw notWritable();
    }

    @Override
    protected void implCloseChannel() {}
}
