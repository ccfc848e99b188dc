package mount

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// HelperCommand is the command-line argument with which this program is run as its own helper process, to clone a
// mount. On seeing it, main must call RunHelper.
const HelperCommand = "clone-mount"

func clone(point string) (int, error) {
	tree, err := unix.OpenTree(unix.AT_FDCWD, point, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return -1, err
	}
	attributes := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_NOSYMFOLLOW, Propagation: unix.MS_PRIVATE}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attributes); err != nil {
		unix.Close(tree)
		return -1, err
	}
	return tree, nil
}

// clonePrivately returns a descriptor of a copy of the mount, with nosymfollow set. fusermount3 does not support that
// option, so without privileges a helper process makes the copy in a user namespace.
func clonePrivately(point string) (int, error) {
	if tree, err := clone(point); err != unix.EPERM {
		return tree, err
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	theirs := os.NewFile(uintptr(pair[1]), "socket")
	defer theirs.Close()
	defer unix.Close(pair[0])
	helper := exec.Command("/proc/self/exe", HelperCommand, point)
	helper.Stdout, helper.Stderr = theirs, os.Stderr
	helper.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
	}
	if err := helper.Run(); err != nil {
		return -1, err
	}
	control := make([]byte, unix.CmsgSpace(4))
	if _, _, _, _, err := unix.Recvmsg(pair[0], make([]byte, 1), control, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC); err != nil {
		return -1, err
	}
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return -1, err
	}
	trees, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return -1, err
	}
	return trees[0], nil
}

// RunHelper clones the mount at point, and sends the clone's descriptor over standard output, which must be a Unix
// socket.
func RunHelper(point string) error {
	tree, err := clone(point)
	if err != nil {
		return err
	}
	return unix.Sendmsg(unix.Stdout, []byte{0}, unix.UnixRights(tree), nil, 0)
}
