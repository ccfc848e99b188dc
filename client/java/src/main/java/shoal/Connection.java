package shoal;

import java.io.IOException;
import java.nio.file.ClosedFileSystemException;
import java.util.HashMap;
import java.util.Map;

/**
 * A connection to a cluster. All clients with the same options share it, with its threads and its session. It is closed
 * when the last client leaves.
 */
final class Connection {
    private static final Map<Map<String, String>, Connection> OPEN = new HashMap<>();

    private final Map<String, String> options;
    private int clients;
    private Handle handle;
    private String cluster;

    private Connection(Map<String, String> options) {
        this.options = options;
    }

    /** Returns the shared connection for these options, connecting if needed. Pair each call with {@link #leave}. */
    static Connection join(Map<String, String> options) throws IOException {
        Connection connection;
        synchronized (OPEN) {
            connection = OPEN.computeIfAbsent(options, Connection::new);
            connection.clients++;
        }
        try {
            connection.connect();
            return connection;
        } catch (IOException | RuntimeException | Error error) {
            connection.leave();
            throw error;
        }
    }

    /** Connects unless already connected. Concurrent callers wait for the first one, and share its connection. */
    private synchronized void connect() throws IOException {
        if (cluster != null) {
            return;
        }
        byte[][] words = new byte[2 * options.size()][];
        int count = 0;
        for (Map.Entry<String, String> option : options.entrySet()) {
            words[count++] = Names.encode(option.getKey());
            words[count++] = Names.encode(option.getValue());
        }
        long fs = Native.connect(words);
        handle = new Handle(fs, Native::disconnect);
        cluster = Names.decode(Native.cluster(fs));
    }

    void leave() throws IOException {
        synchronized (OPEN) {
            if (--clients > 0) {
                return;
            }
            OPEN.remove(options, this);
        }
        if (cluster() != null) {
            handle.end();
        }
    }

    <T> T use(Handle.Call<T> call) throws IOException {
        return handle.use(call, ClosedFileSystemException::new);
    }

    synchronized String cluster() {
        return cluster;
    }
}
