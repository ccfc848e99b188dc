package mount

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

// enterExisting changes the working directory to name, which must be in a Shoal mount. The gateway relies on one
// directory's fsync making changes in all directories durable, which other file systems don't promise.
func enterExisting(name string) error {
	var info [9312]byte // MountInfo and kIoctlMountInfo of fuse/ioctl.h
	const mountInfo, magic = 2<<30 | uintptr(len(info))<<16 | 'S'<<8 | 0xa1, 0x53686f6c
	dir, err := os.OpenFile(name, unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	for errno := unix.EINTR; errno == unix.EINTR; {
		_, _, errno = unix.Syscall(unix.SYS_IOCTL, dir.Fd(), mountInfo, uintptr(unsafe.Pointer(&info)))
	}
	if binary.NativeEndian.Uint32(info[:]) != magic {
		return fmt.Errorf("%s is not in a Shoal mount: mount the cluster there, or use --root", name)
	}
	return dir.Chdir()
}

// CheckLinks returns an error unless the working directory's mount has the option nosymfollow, which keeps paths from
// following symbolic links.
func CheckLinks() error {
	const noSymfollow = 0x2000 // ST_NOSYMFOLLOW
	var stat unix.Statfs_t
	if err := files.Statfs(&stat); err != nil {
		return err
	}
	if stat.Flags&noSymfollow == 0 {
		return errors.New("its mount follows symbolic links, which could lead to any file of this machine: " +
			"mount it with -o nosymfollow, or use --root")
	}
	return nil
}

// IsDead tells whether an error comes from a mount that will never work again.
func IsDead(err error) bool {
	return errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED) || files.IsMountStale(err)
}

// HasClusterKey reports whether the gateway uses the cluster's key rather than a restricted client key. It tries `shoal
// key list`, which is refused for client keys. It returns false for an existing mount (--dir).
func (at Location) HasClusterKey(ctx context.Context) bool {
	return at.Root != "" && at.shoal(ctx, "key", "list").Run() == nil
}
