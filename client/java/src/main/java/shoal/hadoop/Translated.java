package shoal.hadoop;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.nio.file.AccessDeniedException;
import java.nio.file.ClosedFileSystemException;
import java.nio.file.DirectoryNotEmptyException;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.NoSuchFileException;
import java.nio.file.NotDirectoryException;
import org.apache.hadoop.fs.ClusterStorageCapacityExceededException;
import org.apache.hadoop.fs.ParentNotDirectoryException;
import org.apache.hadoop.fs.PathIOException;
import org.apache.hadoop.fs.PathIsNotEmptyDirectoryException;
import org.apache.hadoop.security.AccessControlException;
import shoal.ShoalException;

/** Runs calls, and throws the exceptions that Hadoop's programs expect where java.nio.file has others. */
final class Translated {
    private static final int EXDEV = 18;
    private static final int EISDIR = 21;
    private static final int EDQUOT = 122;

    private Translated() {}

    interface Call<T> {
        T get() throws IOException;
    }

    interface Action {
        void run() throws IOException;
    }

    /** Runs a call on an existing file. ENOTDIR and EISDIR become FileNotFoundException, as Hadoop expects. */
    static <T> T found(String path, Call<T> call) throws IOException {
        try {
            return call.get();
        } catch (NotDirectoryException error) {
            throw with(error, new FileNotFoundException(path + ": a file is in the way"));
        } catch (ShoalException error) {
            throw error.errno() == EISDIR ? with(error, new FileNotFoundException(path + " is a directory")) : ofQuota(error);
        } catch (IOException | ClosedFileSystemException error) {
            throw translate(path, error);
        }
    }

    /** Runs a call that creates `path`. EISDIR becomes Hadoop's FileAlreadyExistsException. */
    static <T> T made(String path, Call<T> call) throws IOException {
        try {
            return call.get();
        } catch (ShoalException error) {
            throw error.errno() == EISDIR
                    ? with(error, new org.apache.hadoop.fs.FileAlreadyExistsException(path + " is a directory"))
                    : ofQuota(error);
        } catch (IOException | ClosedFileSystemException error) {
            throw translate(path, error);
        }
    }

    static void found(String path, Action action) throws IOException {
        found(path, () -> {
            action.run();
            return null;
        });
    }

    static void made(String path, Action action) throws IOException {
        made(path, () -> {
            action.run();
            return null;
        });
    }

    /** Converts the errors that quotas cause, EDQUOT and EXDEV, to Hadoop's exceptions. Returns others unchanged. */
    static IOException ofQuota(IOException error) {
        if (!(error instanceof ShoalException refused)) {
            return error;
        }
        return switch (refused.errno()) {
            // The superclass of HDFS's QuotaExceededException, which hadoop-common lacks.
            case EDQUOT -> new ClusterStorageCapacityExceededException(error.getMessage(), error);
            case EXDEV -> new PathIOException(refused.getFile(), "can't be renamed to " + refused.getOtherFile()
                    + ", which is not under the same quota; copy it and delete it instead");
            default -> error;
        };
    }

    private static IOException translate(String path, Exception error) {
        if (error instanceof NoSuchFileException) {
            return with(error, new FileNotFoundException(path + " does not exist"));
        }
        if (error instanceof FileAlreadyExistsException) {
            return with(error, new org.apache.hadoop.fs.FileAlreadyExistsException(path + " already exists"));
        }
        if (error instanceof AccessDeniedException) {
            return with(error, new AccessControlException("Permission denied: " + error.getMessage()));
        }
        if (error instanceof NotDirectoryException) {
            return with(error, new ParentNotDirectoryException(path + ": a file is in the way"));
        }
        if (error instanceof DirectoryNotEmptyException) {
            return with(error, new PathIsNotEmptyDirectoryException(path));
        }
        if (error instanceof ClosedFileSystemException) {
            return with(error, new IOException("Filesystem closed"));
        }
        return (IOException) error;
    }

    private static IOException with(Exception cause, IOException error) {
        error.initCause(cause);
        return error;
    }
}
