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
 * The locks of this JVM. The servers keep them apart by open file; but Java's belong to the whole process, and a range that
 * one thread has locked, or waits for, is an error for all others.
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

    /** Null: somebody else has it, and `wait` is not set. */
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

    /** A channel that is closed gives its locks up. */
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

    /** For Java the largest number means to the end; for the servers that is 0. */
    private static long serverSize(long size) {
        return size == Long.MAX_VALUE ? 0 : size;
    }
}
