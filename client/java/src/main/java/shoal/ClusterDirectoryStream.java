package shoal;

import java.io.IOException;
import java.nio.file.ClosedDirectoryStreamException;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.DirectoryStream;
import java.nio.file.Path;
import java.util.Iterator;
import java.util.NoSuchElementException;

/** The paths in a directory. */
final class ClusterDirectoryStream implements DirectoryStream<Path> {
    private final ClusterPath path;
    private final Directory directory;
    private final DirectoryStream.Filter<? super Path> filter;
    private boolean taken;
    private volatile boolean closed;

    ClusterDirectoryStream(ClusterPath path, Directory directory, DirectoryStream.Filter<? super Path> filter) {
        this.path = path;
        this.directory = directory;
        this.filter = filter;
    }

    @Override
    public synchronized Iterator<Path> iterator() {
        if (taken || closed) {
            throw new IllegalStateException(closed ? "the directory is closed" : "it has been listed already");
        }
        taken = true;
        return new Entries();
    }

    private final class Entries implements Iterator<Path> {
        private Path next;

        /** Once the stream is closed, reads no more entries and reports the end instead of throwing. */
        @Override
        public boolean hasNext() {
            try {
                while (next == null && !closed) {
                    Directory.Entry entry = directory.next();
                    if (entry == null) {
                        return false;
                    }
                    Path found = path.resolve(ClusterPath.parse(path.getFileSystem(), entry.name()));
                    next = filter == null || filter.accept(found) ? found : null;
                }
            } catch (ClosedDirectoryStreamException error) {
                return false;
            } catch (IOException error) {
                throw new DirectoryIteratorException(error);
            }
            return next != null;
        }

        @Override
        public Path next() {
            if (!hasNext()) {
                throw new NoSuchElementException();
            }
            Path found = next;
            next = null;
            return found;
        }
    }

    @Override
    public void close() throws IOException {
        closed = true;
        directory.close();
    }
}
