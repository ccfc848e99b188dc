package shoal;

/**
 * A quota and its usage, without the directory itself, trash and snapshots.
 *
 * @param directory that has the quota, from the root of the cluster
 * @param inode of that directory
 * @param bytes the sizes of the regular files, not counting copies
 * @param files of all types, so with `directories`
 */
public record Quota(String directory, long inode, long maxBytes, long maxFiles, long bytes, long files, long directories) {
    /** As a limit: usage is only counted. */
    public static final long UNLIMITED = -1;
    /** For {@link Client#setQuota}: this limit stays. */
    public static final long UNCHANGED = -2;
}
