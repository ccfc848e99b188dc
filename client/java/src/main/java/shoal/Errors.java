package shoal;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.AccessDeniedException;
import java.nio.file.DirectoryNotEmptyException;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.FileSystemLoopException;
import java.nio.file.NoSuchFileException;
import java.nio.file.NotDirectoryException;

/** Numbers of errno, and the exceptions that the JDK has for them. */
final class Errors {
    static final int EPERM = 1;
    static final int ENOENT = 2;
    static final int EACCES = 13;
    static final int EEXIST = 17;
    static final int EXDEV = 18;
    static final int ENOTDIR = 20;
    static final int EISDIR = 21;
    static final int EINVAL = 22;
    static final int ENOTEMPTY = 39;
    static final int ELOOP = 40;
    static final int ENODATA = 61;
    static final int ECANCELED = 125;

    private Errors() {}

    /** Returns the exception for an errno. The native library calls this; `path` and `other` may be null. */
    static IOException make(int errno, byte[] message, byte[] path, byte[] other) {
        String reason = Names.decode(message);
        String file = path == null ? null : Names.decode(path);
        String second = other == null ? null : Names.decode(other);
        // If the call had two paths, keep the library's message: only it says which of them is at fault.
        String detail = second == null ? null : reason;
        if (errno == ECANCELED && Thread.currentThread().isInterrupted()) {
            return new InterruptedIOException(file == null ? reason : file + ": " + reason);
        }
        return switch (errno) {
            case ENOENT -> new NoSuchFileException(file, second, detail);
            case EEXIST -> new FileAlreadyExistsException(second == null ? file : second);
            case EACCES, EPERM -> new AccessDeniedException(file, second, reason);
            case ENOTDIR -> new NotDirectoryException(file);
            case ENOTEMPTY -> new DirectoryNotEmptyException(second == null ? file : second);
            case ELOOP -> new FileSystemLoopException(file);
            default -> new ShoalException(file, second, reason, errno);
        };
    }
}
