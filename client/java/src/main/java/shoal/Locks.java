package shoal;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.channels.FileLockInterruptionException;
import java.nio.channels.OverlappingFileLockException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * Tracks this JVM's byte-range locks. For the servers a lock belongs to one open file, but in Java it belongs to the
 * process: locking a range that this JVM already holds or waits for must throw OverlappingFileLockException.
 */
final class Locks {
    private static final Map<Object, List<Lock>> HELD = new HashMap<>(); // by the file's key

    private Locks() {}

    static final class Lock extends FileLock {
        private final OpenFile file;
        private final Object key;
        private boolean valid = true;

        private Lock(FileChannel channel, OpenFile file, Object key, long offset, long size, boolean shared) {
            super(channel, offset, size, shared);
            this.file = file;
            this.key = key;
        }

        @Override
        public synchronized boolean isValid() {
            return valid && acquiredBy().isOpen();
        }

        @Override
        public synchronized void release() throws IOException {
            if (!acquiredBy().isOpen()) {
                throw new ClosedChannelException();
            }
            if (valid) {
                valid = false;
                file.unlock(position(), serverSize(size()));
                forget(this);
            }
        }
    }

    /** Locks a range. Returns null if somebody else holds a conflicting lock and `wait` is false. */
    static FileLock lock(FileChannel channel, OpenFile file, long offset, long size, boolean shared, boolean wait)
            throws IOException {
        Lock lock = new Lock(channel, file, file.attributes().fileKey(), offset, size, shared);
        synchronized (HELD) {
            List<Lock> held = HELD.computeIfAbsent(lock.key, key -> new ArrayList<>());
            if (held.stream().anyMatch(other -> other.overlaps(offset, size))) {
                throw new OverlappingFileLockException();
            }
            held.add(lock);
        }
        boolean locked = false;
        try {
            locked = Waits.whileOpen(channel, () -> file.lock(shared, offset, serverSize(size), wait));
        } catch (InterruptedIOException error) {
            throw new FileLockInterruptionException();
        } finally {
            if (!locked) {
                forget(lock);
            }
        }
        return locked ? lock : null;
    }

    /**
     * Removes the locks of a closed channel from this JVM's table. Closing the file has released them at the servers.
     */
    static void forget(FileChannel channel) {
        synchronized (HELD) {
            HELD.values().forEach(held -> held.removeIf(lock -> lock.acquiredBy() == channel));
            HELD.values().removeIf(List::isEmpty);
        }
    }

    private static void forget(Lock lock) {
        synchronized (HELD) {
            List<Lock> held = HELD.get(lock.key);
            if (held != null && held.remove(lock) && held.isEmpty()) {
                HELD.remove(lock.key);
            }
        }
    }

    /** Converts a lock's size. "To the end of the file" is Long.MAX_VALUE in Java, and 0 for the servers. */
    private static long serverSize(long size) {
        return size == Long.MAX_VALUE ? 0 : size;
    }
}
