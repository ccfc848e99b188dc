package shoal;

import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * The C interface of libshoal (shoal.h), call by call; shoal_jni.cc has the other half. Paths and names are bytes. What
 * fails throws the exception that {@link Errors} makes of it. Pointers must be live: {@link Handle} sees to that.
 */
final class Native {
    /** For {@link #utimens}: this time stays. */
    static final long OMIT = Long.MIN_VALUE;
    /** Numbers that {@link #stat} and {@link #readdir} give for each file, in the order of struct shoal_stat. */
    static final int STAT = 12;

    static {
        Library.load();
    }

    private Native() {}

    /** Names and values of options in turn. */
    static native long connect(byte[][] options) throws IOException;
    static native void disconnect(long fs) throws IOException;
    static native byte[] cluster(long fs);

    static native long open(long fs, byte[] path, int flags, int mode) throws IOException;
    static native void close(long file) throws IOException;
    static native int read(long file, byte[] to, int at, int size, long offset) throws IOException;
    static native int readBuffer(long file, ByteBuffer to, int at, int size, long offset) throws IOException;
    static native void write(long file, byte[] from, int at, int size, long offset, boolean appends) throws IOException;
    static native void writeBuffer(long file, ByteBuffer from, int at, int size, long offset) throws IOException;
    static native long append(long file, byte[] from, int at, int size) throws IOException;
    static native void flush(long file) throws IOException;
    static native void fsync(long file, boolean withTimes) throws IOException;
    static native void ftruncate(long file, long size) throws IOException;
    static native void fstat(long file, long[] into) throws IOException;
    /** Where data, or a hole, begins at or after `offset`; -1: nowhere. */
    static native long seek(long file, long offset, boolean data) throws IOException;
    static native long copyRange(long from, long fromOffset, long to, long toOffset, long size) throws IOException;
    /** False: somebody else has it, and `wait` is not set. */
    static native boolean lock(long file, int type, long offset, long size, boolean wait) throws IOException;

    static native void stat(long fs, byte[] path, boolean follow, long[] into) throws IOException;
    static native void truncate(long fs, byte[] path, long size) throws IOException;
    static native void chmod(long fs, byte[] path, int mode) throws IOException;
    static native void chown(long fs, byte[] path, int uid, int gid) throws IOException;
    static native void utimens(long fs, byte[] path, long accessed, long modified) throws IOException;
    static native byte[] getxattr(long fs, byte[] path, byte[] name) throws IOException;
    static native void setxattr(long fs, byte[] path, byte[] name, byte[] value, int flags) throws IOException;
    static native byte[] listxattr(long fs, byte[] path) throws IOException;
    static native void removexattr(long fs, byte[] path, byte[] name) throws IOException;
    static native byte[] getacl(long fs, byte[] path, boolean isDefault) throws IOException;
    static native void setacl(long fs, byte[] path, boolean isDefault, byte[] text) throws IOException;
    static native void setCopies(long fs, byte[] path, int copies) throws IOException;
    /** For each range: offset, size, then host, address and rack of each server, a line each. */
    static native byte[][] locate(long fs, byte[] path, long offset, long size) throws IOException;

    static native void mkdir(long fs, byte[] path, int mode) throws IOException;
    static native void mkdirs(long fs, byte[] path, int mode) throws IOException;
    static native void remove(long fs, byte[] path) throws IOException;
    static native void removeTree(long fs, byte[] path) throws IOException;
    static native void rename(long fs, byte[] from, byte[] to, boolean replace) throws IOException;
    static native void move(long fs, byte[] from, byte[] to, boolean replace) throws IOException;
    static native void link(long fs, byte[] existing, byte[] path) throws IOException;
    static native void symlink(long fs, byte[] target, byte[] path) throws IOException;
    static native byte[] readlink(long fs, byte[] path) throws IOException;

    static native long opendir(long fs, byte[] path) throws IOException;
    /** Fills both, and gives how many there were; fewer than there is room for: that is the end. */
    static native int readdir(long directory, byte[][] names, long[] stats) throws IOException;
    static native void closedir(long directory) throws IOException;

    static native void setQuota(long fs, byte[] path, long bytes, long files) throws IOException;
    static native void removeQuota(long fs, byte[] path) throws IOException;
    /** Gives the directory, and stores the numbers of a {@link Quota}; null: there is none. */
    static native byte[] getQuota(long fs, byte[] path, long[] into) throws IOException;
    static native byte[] createSnapshot(long fs, byte[] path, byte[] name) throws IOException;
    static native void deleteSnapshot(long fs, byte[] path, byte[] name) throws IOException;
    static native void renameSnapshot(long fs, byte[] path, byte[] from, byte[] to) throws IOException;

    /** Capacity, free bytes, files, copies. */
    static native void statfs(long fs, long[] into) throws IOException;
    static native void statfsAt(long fs, byte[] path, long[] into) throws IOException;
    static native void sync(long fs) throws IOException;

    /** Of this machine's users and groups; null and -1: there is none. */
    static native byte[] userName(int uid);
    static native byte[] groupName(int gid);
    static native long userId(byte[] name);
    static native long groupId(byte[] name);
    /** The user's id, group and further groups; without a name those of this process; null: there is no such user. */
    static native int[] identity(byte[] name);
}
