package mount

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"
)

// Check refuses a working directory in which the gateway could not keep its promises.
func Check() error {
	const noSymfollow = 0x2000 // ST_NOSYMFOLLOW
	var stat unix.Statfs_t
	if err := statfs(&stat); err != nil {
		return err
	}
	if stat.Type != unix.FUSE_SUPER_MAGIC {
		return errors.New("it is not in a Shoal mount: mount the cluster there, or use --root")
	}
	if stat.Flags&noSymfollow == 0 {
		return errors.New("its mount follows symbolic links, which could lead to any file of this machine: " +
			"mount it with -o nosymfollow, or use --root")
	}
	return nil
}

func statfs(stat *unix.Statfs_t) error {
	for {
		if err := unix.Statfs(".", stat); err != unix.EINTR {
			return err
		}
	}
}

// IsDead tells whether an error comes from a mount that will never work again.
func IsDead(err error) bool {
	return errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED)
}

// HasClusterKey goes by `shoal key list`, which no client key may run.
func (at Location) HasClusterKey(ctx context.Context) bool {
	return at.Root != "" && at.shoal(ctx, "key", "list").Run() == nil
}
