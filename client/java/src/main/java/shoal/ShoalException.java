package shoal;

import java.nio.file.FileSystemException;

/** An error for which java.nio.file has no class of its own. */
public final class ShoalException extends FileSystemException {
    private static final long serialVersionUID = 1;

    private final int errno;

    ShoalException(String file, String other, String reason, int errno) {
        super(file, other, reason);
        this.errno = errno;
    }

    /** Returns the Linux errno that the corresponding system call would have set. */
    public int errno() {
        return errno;
    }
}
