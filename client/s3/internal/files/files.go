// Package files has the calls on a Shoal mount that package os lacks. Throughout the gateway, paths are relative to the
// working directory, which is that of the buckets.
package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// Hidden is the name of the gateway's own directories: one beside the buckets, and one in each bucket that has had
// multipart uploads.
const Hidden = ".shoal-s3"

// call runs do, and retries it on EINTR, because the signals of Go's scheduler can interrupt FUSE calls.
func call(op, name string, do func() error) error {
	for {
		if err := do(); err == nil {
			return nil
		} else if err != unix.EINTR {
			return &fs.PathError{Op: op, Path: name, Err: err}
		}
	}
}

// Open is like os.OpenFile, but does not block on a FIFO or follow a final symbolic link.
func Open(name string, flags int) (*os.File, error) {
	return os.OpenFile(name, flags|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0o666)
}

// Link gives an open file a name, which must be free.
func Link(file *os.File, name string) error {
	source := fmt.Sprintf("/proc/self/fd/%d", file.Fd())
	return call("link", name, func() error {
		return unix.Linkat(unix.AT_FDCWD, source, unix.AT_FDCWD, name, unix.AT_SYMLINK_FOLLOW)
	})
}

// Rename calls renameat2 with the given flags.
func Rename(from, to string, flags uint) error {
	return call("rename", to, func() error { return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, flags) })
}

// Unlink never removes a directory, unlike os.Remove.
func Unlink(name string) error {
	return call("unlink", name, func() error { return unix.Unlink(name) })
}

// Rmdir never removes a file, unlike os.Remove.
func Rmdir(name string) error { return call("rmdir", name, func() error { return unix.Rmdir(name) }) }

// OpenLocked opens a file and waits for an exclusive flock on it, which lasts until the file is closed.
func OpenLocked(name string, flags int) (*os.File, error) {
	file, err := Open(name, flags|os.O_RDWR)
	if err != nil {
		return nil, err
	}
	if err := Lock(file); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// Lock waits for an exclusive flock on an open file.
func Lock(file *os.File) error {
	return call("lock", file.Name(), func() error { return unix.Flock(int(file.Fd()), unix.LOCK_EX) })
}

// MakeSocket creates a socket inode, which occupies the name but can't be opened.
func MakeSocket(name string) error {
	return call("mknod", name, func() error { return unix.Mknod(name, unix.S_IFSOCK|0o600, 0) })
}

// Touch sets a file's times to the present.
func Touch(name string) error {
	return call("touch", name, func() error { return unix.UtimesNanoAt(unix.AT_FDCWD, name, nil, unix.AT_SYMLINK_NOFOLLOW) })
}

// Fstatfs calls fstatfs. If a quota applies to the file, the result describes that quota.
func Fstatfs(file *os.File, stat *unix.Statfs_t) error {
	return call("statfs", file.Name(), func() error { return unix.Fstatfs(int(file.Fd()), stat) })
}

// IsMissing reports whether err means that a path does not exist. That includes a path that leads through a file or a
// symbolic link, or that another mount has just removed.
func IsMissing(err error) bool {
	var errno unix.Errno
	missing := []unix.Errno{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.ESTALE}
	return errors.As(err, &errno) && slices.Contains(missing, errno) && !IsMountStale(err)
}

// IsMountStale tells whether an error means that the whole mount is stale, as after a restore of the metadata.
func IsMountStale(err error) bool {
	if !errors.Is(err, unix.ESTALE) {
		return false
	}
	// An ESTALE from statfs too means that the mount is stale. The mount may also have shut down since the first error.
	err = Statfs(&unix.Statfs_t{})
	return err == unix.ESTALE || err == unix.ENOTCONN || err == unix.ECONNABORTED
}

// Statfs calls statfs on the working directory, and retries on EINTR.
func Statfs(stat *unix.Statfs_t) error {
	for {
		if err := unix.Statfs(".", stat); err != unix.EINTR {
			return err
		}
	}
}

// Stat returns the raw stat structure behind info, which must come from lstat or fstat.
func Stat(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }

// MakePrivate creates the gateway's Hidden directory and the directory name inside it, with mode 0700, if they are
// missing.
func MakePrivate(name string) error {
	for _, dir := range []string{Hidden, name} {
		err := os.Mkdir(dir, 0o700)
		if err == nil {
			err = GiveToOwnerOf(path.Dir(dir), func(uid, gid int) error { return os.Lchown(dir, uid, gid) })
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("the gateway's user must be able to write the directory of the buckets: %w", err)
		}
	}
	return nil
}

// GiveToOwnerOf calls chown with the owner of dir if this process is root and that owner is not. A file that root
// creates in dir then stays usable by a gateway that runs as that owner.
func GiveToOwnerOf(dir string, chown func(uid, gid int) error) error {
	info, err := os.Lstat(dir)
	if err != nil || os.Geteuid() != 0 || Stat(info).Uid == 0 {
		return err
	}
	// Ignore a permission error: it means that the cluster maps root to an ordinary user, who owns the file already.
	if err := chown(int(Stat(info).Uid), -1); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}
