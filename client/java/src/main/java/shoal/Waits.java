package shoal;

import java.io.IOException;
import java.nio.channels.AsynchronousCloseException;
import java.nio.channels.Channel;

/** Says when a call that waits for the servers is given up. */
final class Waits {
    private static final ThreadLocal<Channel> NEEDED = new ThreadLocal<>();

    private Waits() {}

    interface Call<T> {
        T get() throws IOException;
    }

    /** The native library asks this on the thread that waits, about ten times a second. */
    static boolean givesUp() {
        Channel needed = NEEDED.get();
        return Thread.currentThread().isInterrupted() || needed != null && !needed.isOpen();
    }

    /** For a call that may wait for ever: closing the channel, which waits for all its calls, ends it. */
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
