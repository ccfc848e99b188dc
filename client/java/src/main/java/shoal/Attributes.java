package shoal;

import java.nio.file.attribute.FileTime;
import java.nio.file.attribute.GroupPrincipal;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.UserPrincipal;
import java.util.EnumSet;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/** What stat(2) tells of a file, as it was when it was asked for. */
public final class Attributes implements PosixFileAttributes {
    private static final int TYPE = 0170000;

    private final String cluster;
    private final long[] numbers; // of struct shoal_stat
    private final int first;

    /** Identifies a file regardless of its names: equal keys mean the same file. */
    record Key(String cluster, long inode) {}

    Attributes(String cluster, long[] numbers, int first) {
        this.cluster = cluster;
        this.numbers = numbers;
        this.first = first;
    }

    private long number(int index) {
        return numbers[first + index];
    }

    public long inode() {
        return number(0);
    }

    @Override
    public long size() {
        return number(1);
    }

    /** Bytes of data that are stored, not counting copies. */
    public long allocated() {
        return number(2);
    }

    @Override
    public FileTime lastAccessTime() {
        return FileTime.from(number(3), TimeUnit.NANOSECONDS);
    }

    @Override
    public FileTime lastModifiedTime() {
        return FileTime.from(number(4), TimeUnit.NANOSECONDS);
    }

    /** When attributes or content changed last. */
    public FileTime changeTime() {
        return FileTime.from(number(5), TimeUnit.NANOSECONDS);
    }

    @Override
    public FileTime creationTime() {
        return FileTime.from(number(6), TimeUnit.NANOSECONDS);
    }

    /** Type and permissions, as st_mode. */
    public int mode() {
        return (int) number(7);
    }

    /** Returns the number of hard links. */
    public int links() {
        return (int) number(8);
    }

    public int uid() {
        return (int) number(9);
    }

    public int gid() {
        return (int) number(10);
    }

    /** Returns how many replicas of the file's data are kept. */
    public int copies() {
        return (int) number(11);
    }

    @Override
    public boolean isRegularFile() {
        return (mode() & TYPE) == 0100000;
    }

    @Override
    public boolean isDirectory() {
        return (mode() & TYPE) == 0040000;
    }

    @Override
    public boolean isSymbolicLink() {
        return (mode() & TYPE) == 0120000;
    }

    @Override
    public boolean isOther() {
        return !isRegularFile() && !isDirectory() && !isSymbolicLink();
    }

    @Override
    public Object fileKey() {
        return new Key(cluster, inode());
    }

    @Override
    public UserPrincipal owner() {
        return Users.user(uid());
    }

    @Override
    public GroupPrincipal group() {
        return Users.group(gid());
    }

    @Override
    public Set<PosixFilePermission> permissions() {
        return permissions(mode());
    }

    // Converts mode bits to a set. PosixFilePermission's constants are in bit order, from OWNER_READ (0400) down.
    static Set<PosixFilePermission> permissions(int mode) {
        Set<PosixFilePermission> set = EnumSet.noneOf(PosixFilePermission.class);
        for (PosixFilePermission permission : PosixFilePermission.values()) {
            if ((mode & 0400 >> permission.ordinal()) != 0) {
                set.add(permission);
            }
        }
        return set;
    }

    static int mode(Iterable<PosixFilePermission> permissions) {
        int mode = 0;
        for (PosixFilePermission permission : permissions) {
            mode |= 0400 >> permission.ordinal();
        }
        return mode;
    }
}
