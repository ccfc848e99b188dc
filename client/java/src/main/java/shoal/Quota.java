package shoal;

/**
 * A quota and its usage, without the directory itself, trash and snapshots.
 *
 * @param directory the directory that has the quota, from the root of the cluster
 * @param inode of that directory
 * @param bytes the sizes of the regular files, not counting copies
 * @param files the number of files of all types, including directories
 */
public record Quota(String directory, long inode, long maxBytes, long maxFiles, long bytes, long files, long directories) {
    /** A limit that restricts nothing; usage is still counted. */
    public static final long UNLIMITED = -1;
    /** Pass this to {@link Client#setQuota} to leave a limit unchanged. */
    public static final long UNCHANGED = -2;
}
