package shoal;

import java.io.IOException;
import java.nio.channels.AsynchronousCloseException;
import java.nio.channels.Channel;

/** Decides when a native call that waits for the servers is cancelled. */
final class Waits {
    private static final ThreadLocal<Channel> NEEDED = new ThreadLocal<>();

    private Waits() {}

    interface Call<T> {
        T get() throws IOException;
    }

    /**
     * Returns whether to cancel this thread's call. The library polls this on the waiting thread about every 100 ms.
     */
    static boolean givesUp() {
        Channel needed = NEEDED.get();
        return Thread.currentThread().isInterrupted() || needed != null && !needed.isOpen();
    }

    /**
     * Runs `call`, and cancels it if `channel` is closed meanwhile. Use it for calls that may wait for ever, because
     * closing a channel waits for its running calls.
     */
    static <T> T whileOpen(Channel channel, Call<T> call) throws IOException {
        NEEDED.set(channel);
        try {
            return call.get();
        } catch (ShoalException error) {
            if (error.errno() == Errors.ECANCELED && !channel.isOpen()) {
                throw new AsynchronousCloseException();
            }
            throw error;
        } finally {
            NEEDED.remove();
        }
    }
}
