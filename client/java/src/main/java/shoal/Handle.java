package shoal;

import java.io.IOException;
import java.lang.ref.Cleaner;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.function.Supplier;

/** Owns a pointer of the native library. Many threads may use it at once; end() waits for them and frees it. */
final class Handle {
    private static final Cleaner CLEANER = Cleaner.create();

    private final ReentrantReadWriteLock calls = new ReentrantReadWriteLock();
    private final Action ending;
    private long pointer;

    /** An operation on the native pointer that returns a result. */
    interface Call<T> {
        T with(long pointer) throws IOException;
    }

    interface Action {
        void with(long pointer) throws IOException;
    }

    Handle(long pointer, Action ending) {
        this.pointer = pointer;
        this.ending = ending;
    }

    /** Returns a Handle that is also freed when `owner` is garbage-collected. */
    static Handle of(Object owner, long pointer, Action ending) {
        Handle handle = new Handle(pointer, ending);
        CLEANER.register(owner, () -> {
            try {
                handle.end();
            } catch (IOException error) {
                // The owner is gone, so there is nobody to report the error to.
            }
        });
        return handle;
    }

    /** Runs `call` with the pointer, or throws the exception from `closed` if end() has freed it. */
    <T, E extends Exception> T use(Call<T> call, Supplier<E> closed) throws IOException, E {
        calls.readLock().lock();
        try {
            if (pointer == 0) {
                throw closed.get();
            }
            return call.with(pointer);
        } finally {
            calls.readLock().unlock();
        }
    }

    /** Waits for running calls and frees the pointer. Later calls of end() do nothing. */
    void end() throws IOException {
        calls.writeLock().lock();
        try {
            long last = pointer;
            pointer = 0;
            if (last != 0) {
                ending.with(last);
            }
        } finally {
            calls.writeLock().unlock();
        }
    }
}
