package shoal.hadoop;

import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Optional;
import org.apache.hadoop.fs.ContentSummary;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RemoteIterator;
import shoal.Attributes;
import shoal.Client;
import shoal.Quota;
import shoal.ShoalException;

/**
 * Translates quotas and usage for Hadoop, where a directory counts towards its own quota. Bytes are counted once, not
 * per replica.
 */
final class Quotas {
    // QUOTA_DONT_SET and QUOTA_RESET of HdfsConstants, which hadoop-common lacks.
    private static final long DONT_SET = Long.MAX_VALUE;
    private static final long RESET = -1;
    private static final int EBUSY = 16;

    private Quotas() {}

    static void set(Client client, String name, long names, long bytes) throws IOException {
        if (names < 1 && names != RESET || bytes < 0 && bytes != RESET) {
            throw new IllegalArgumentException("can't limit " + name + " to " + names + " names and " + bytes
                    + " bytes: the least are 1 and 0, and -1 clears a limit");
        }
        if (names == DONT_SET && bytes == DONT_SET) {
            return;
        }
        Optional<Quota> old = names == RESET || bytes == RESET ? own(client, name) : Optional.empty();
        if (isCleared(names, old.map(Quota::maxFiles)) && isCleared(bytes, old.map(Quota::maxBytes))) {
            client.removeQuota(name); // a quota without limits would still block renaming directories in and out
        } else {
            client.setQuota(name, limit(bytes, 0), limit(names, 1));
        }
    }

    private static boolean isCleared(long given, Optional<Long> old) {
        return given == RESET || given == DONT_SET && old.orElse(Quota.UNLIMITED) == Quota.UNLIMITED;
    }

    private static long limit(long given, int forItself) {
        return given == DONT_SET ? Quota.UNCHANGED : given == RESET ? Quota.UNLIMITED : given - forItself;
    }

    /** Returns the quota set on this very directory. Like HDFS, ignores quotas of the directories above. */
    private static Optional<Quota> own(Client client, String name) throws IOException {
        Attributes file = client.attributes(name, true);
        return file.isDirectory() ? client.getQuota(name).filter(quota -> quota.inode() == file.inode()) : Optional.empty();
    }

    /**
     * Returns the directory's own quota. Returns nothing instead of failing if the servers are still counting the
     * usage, so that jobs that ask for sizes can continue.
     */
    static Optional<Quota> counted(Client client, String name) throws IOException {
        try {
            return own(client, name);
        } catch (ShoalException error) {
            if (error.errno() == EBUSY) {
                return Optional.empty();
            }
            throw error;
        }
    }

    static ContentSummary summary(Quota quota) {
        long names = quota.maxFiles() + 1;
        return usage(quota.bytes(), quota.files() - quota.directories(), quota.directories() + 1)
                .quota(names > 0 ? names : RESET).spaceQuota(Math.max(quota.maxBytes(), RESET)).build();
    }

    /** Sums a tree's usage by walking it. Hadoop's default walk would ask for the quota of every directory. */
    static ContentSummary count(FileSystem fs, Path top) throws IOException {
        long bytes = 0;
        long files = 0;
        long directories = fs.getFileStatus(top).isDirectory() ? 1 : 0;
        Deque<Path> waiting = new ArrayDeque<>(List.of(top));
        while (!waiting.isEmpty()) {
            RemoteIterator<FileStatus> entries = fs.listStatusIterator(waiting.pop()); // a file lists itself
            while (entries.hasNext()) {
                FileStatus entry = entries.next();
                if (entry.isDirectory()) {
                    directories++;
                    waiting.push(entry.getPath());
                } else {
                    files++;
                    bytes += entry.getLen();
                }
            }
        }
        return usage(bytes, files, directories).build();
    }

    private static ContentSummary.Builder usage(long bytes, long files, long directories) {
        return new ContentSummary.Builder().length(bytes).spaceConsumed(bytes).fileCount(files).directoryCount(directories);
    }
}
