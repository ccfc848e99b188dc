package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal-csi/internal/mounts"
	"shoal-csi/internal/volume"
)

// system runs a system call and wraps its error. It retries after EINTR, which FUSE returns for the signals that the Go
// runtime sends itself.
func system(name, path string, call func() error) error {
	err := call()
	for err == unix.EINTR {
		err = call()
	}
	switch err {
	case nil:
		return nil
	case unix.ENOSYS:
		return status.Errorf(codes.FailedPrecondition, "this node lacks %s: the driver needs Linux 5.12 or later", name)
	}
	return &fs.PathError{Op: name, Path: path, Err: err}
}

func statfs(path string) (space unix.Statfs_t, err error) {
	err = system("statfs", path, func() error { return unix.Statfs(path, &space) })
	return space, err
}

// prepareBind returns a detached bind mount of the volume. Its flags are set before it is attached, because a later
// change would not propagate to the host, and a crash before that change would leave a read-only volume writable.
func prepareBind(m mounts.Mount, location volume.Location, access volume.Access) (tree int, err error) {
	data, err := openVolume(m, location)
	if err != nil {
		return -1, err
	}
	defer unix.Close(data)
	if access.Group >= 0 && !access.ReadOnly() {
		if err := giveToGroup(data, "/"+location.Data, access.Group); err != nil {
			return -1, fmt.Errorf("can't apply the pod's fsGroup; remove it, or make the volume read-only: %w", err)
		}
	}
	err = system("open_tree", location.Data, func() (err error) {
		tree, err = unix.OpenTree(data, "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
		return err
	})
	if err != nil {
		return -1, err
	}
	// Make the mount private, or what one pod mounts in the volume would appear in the other pods.
	flags := &unix.MountAttr{Attr_set: access.Flags, Attr_clr: volume.AllFlags, Propagation: unix.MS_PRIVATE}
	err = system("mount_setattr", location.Data, func() error { return unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, flags) })
	if err != nil {
		unix.Close(tree)
		return -1, err
	}
	return tree, nil
}

// openVolume opens the volume's data directory. It first checks that m is a responding FUSE mount, so that it never
// returns a directory on the node's own disk.
func openVolume(m mounts.Mount, location volume.Location) (int, error) {
	root, err := os.OpenFile(m.Point(), unix.O_PATH, 0)
	if err != nil {
		return -1, err
	}
	defer root.Close()
	var space unix.Statfs_t
	if err := system("statfs", m.Point(), func() error { return unix.Fstatfs(int(root.Fd()), &space) }); err != nil {
		return -1, err
	}
	if space.Type != unix.FUSE_SUPER_MAGIC {
		return -1, fmt.Errorf("the plugin sees no mount at %s: it must share the state directory with the supervisor, "+
			"with mountPropagation Bidirectional", m.Point())
	}
	marker, err := openBelow(root, location.Marker, unix.O_PATH)
	if err != nil {
		return -1, explainPath(err, location.Data)
	}
	unix.Close(marker)
	data, err := openBelow(root, location.Data, unix.O_PATH|unix.O_DIRECTORY)
	return data, explainPath(err, location.Data)
}

// openBelow opens path below root. It follows no symbolic link, since a pod may have made it.
func openBelow(root *os.File, path string, flags uint64) (fd int, err error) {
	how := &unix.OpenHow{Flags: flags | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV}
	err = system("openat2", "/"+path, func() (err error) {
		fd, err = unix.Openat2(int(root.Fd()), path, how)
		return err
	})
	return fd, err
}

func explainPath(err error, path string) error {
	switch {
	case errors.Is(err, unix.ENOENT):
		return status.Errorf(codes.NotFound, "there is no volume at /%s below the root of the key", path)
	case errors.Is(err, unix.ELOOP), errors.Is(err, unix.ENOTDIR):
		return volume.Invalid("/%s leads to a file or through a symbolic link: give the real path of a directory", path)
	}
	return err
}

// attach mounts a prepared bind mount at target, replacing a dead mount that may be there.
func attach(tree int, target string) error {
	// Create the mount point with mode 0, so that a pod can't write to the node's disk if the mount is ever missing.
	if err := os.Mkdir(target, 0); errors.Is(err, fs.ErrNotExist) {
		return status.Errorf(codes.FailedPrecondition, "the plugin can't see the kubelet's directory; check its volumes: %v", err)
	} else if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := unmount(target); err != nil {
		return err
	}
	return system("move_mount", target, func() error {
		return unix.MoveMount(tree, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH)
	})
}

// detach unmounts target and removes its directory. If that contains files, detach fails and leaves them.
func detach(target string) error {
	err := unmount(target)
	if err == nil {
		err = system("rmdir", target, func() error { return unix.Rmdir(target) })
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func unmount(target string) error {
	err := system("umount", target, func() error { return unix.Unmount(target, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) })
	if errors.Is(err, unix.EINVAL) { // nothing is mounted
		return nil
	}
	return err
}
