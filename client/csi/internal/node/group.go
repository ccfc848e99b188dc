package node

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	defaultACL      = "system.posix_acl_default"
	sharedFile      = unix.S_IRGRP | unix.S_IWGRP
	sharedDirectory = unix.S_ISGID | unix.S_IRWXG
	parallelChanges = 32 // concurrent changes, as each waits for the metaserver
)

// giveToGroup lets a group write all files of a volume, including future ones. Like the kubelet's OnRootMismatch, it
// walks the volume only if the root is not yet set up for the group. It changes the root last, so that an interrupted
// walk is repeated.
func giveToGroup(root int, name string, group int) error {
	top, err := describe(root, name)
	if err != nil || top.belongsTo(group) && top.hasDefaultACL() {
		return err
	}
	walk := groupWalk{group: group, slots: make(chan struct{}, parallelChanges)}
	if err := walk.below(top); err != nil {
		return err
	}
	if count := walk.refused.Load(); count > 0 {
		slog.Warn("some files can't be given to the pod's fsGroup", "volume", name, "files", count)
	}
	if err := top.giveTo(group); !isRefusal(err) || !top.belongsTo(group) {
		return err
	}
	return nil // the driver's key may not set the default ACL, but the group can already write here
}

// isRefusal reports whether err means that a file is immutable, or that the driver's key may not change it.
func isRefusal(err error) bool { return errors.Is(err, os.ErrPermission) || errors.Is(err, unix.EROFS) }

type groupWalk struct {
	group   int
	slots   chan struct{}
	refused atomic.Int64
}

func (w *groupWalk) below(directory entry) error {
	var fd int
	err := system("open", directory.name, func() (err error) {
		fd, err = unix.Openat(directory.fd, ".", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return err
	}
	opened := os.NewFile(uintptr(fd), directory.name)
	defer opened.Close()
	for err == nil {
		var names []string
		if names, err = opened.Readdirnames(1024); err == nil {
			err = w.visitAll(opened, names)
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

func (w *groupWalk) visitAll(directory *os.File, names []string) error {
	var running sync.WaitGroup
	failures := make([]error, len(names))
	for i, name := range names {
		select {
		case w.slots <- struct{}{}:
			running.Go(func() {
				failures[i] = w.visit(directory, name)
				<-w.slots
			})
		default:
			failures[i] = w.visit(directory, name)
		}
	}
	running.Wait()
	return cmp.Or(failures...)
}

// visit gives one name, and all below it, to the group. It follows no symbolic link, not even one that a running pod
// has just put in place of a file.
func (w *groupWalk) visit(directory *os.File, name string) error {
	fd, err := openBelow(directory, name, unix.O_PATH|unix.O_NOFOLLOW)
	if err == nil {
		err = w.change(fd, path.Join(directory.Name(), name))
		unix.Close(fd)
	}
	switch {
	case isRefusal(err):
		w.refused.Add(1)
	case !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ESTALE): // ignore a file that a running pod has removed
		return err
	}
	return nil
}

func (w *groupWalk) change(fd int, name string) error {
	found, err := describe(fd, name)
	if err != nil || found.mode&unix.S_IFMT == unix.S_IFLNK {
		return err
	}
	err = found.giveTo(w.group) // before descending, so that files created meanwhile inherit the group
	if found.isDirectory() {
		return cmp.Or(w.below(found), err)
	}
	return err
}

// entry is a file or directory that is open with O_PATH.
type entry struct {
	fd    int
	name  string // for messages
	mode  uint32
	group int
}

func describe(fd int, name string) (entry, error) {
	var stat unix.Stat_t
	err := system("stat", name, func() error { return unix.Fstat(fd, &stat) })
	return entry{fd, name, stat.Mode, int(stat.Gid)}, err
}

func (e entry) path() string { return fmt.Sprintf("/proc/self/fd/%d", e.fd) }

func (e entry) isDirectory() bool { return e.mode&unix.S_IFMT == unix.S_IFDIR }

func (e entry) sharedBits() uint32 {
	if e.isDirectory() {
		return sharedDirectory
	}
	return sharedFile
}

func (e entry) belongsTo(group int) bool {
	return e.group == group && e.mode&e.sharedBits() == e.sharedBits()
}

func (e entry) hasDefaultACL() bool {
	return system("getxattr", e.name, func() error {
		_, err := unix.Getxattr(e.path(), defaultACL, nil)
		return err
	}) == nil
}

func (e entry) giveTo(group int) (err error) {
	mode := e.mode &^ unix.S_IFMT
	if e.group != group {
		mode &^= unix.S_ISGID // a setgid program must not gain the new group
		err = system("chgrp", e.name, func() error { return unix.Chown(e.path(), -1, group) })
	}
	if err == nil && !e.belongsTo(group) {
		err = system("chmod", e.name, func() error { return unix.Chmod(e.path(), mode|e.sharedBits()) })
	}
	if err == nil && e.isDirectory() && !e.hasDefaultACL() {
		acl := inheritedMode(mode&(unix.S_IROTH|unix.S_IXOTH) | unix.S_IRWXU | unix.S_IRWXG)
		err = system("setfacl", e.name, func() error { return unix.Setxattr(e.path(), defaultACL, acl, 0) })
	}
	return err
}

// inheritedMode encodes mode as a default ACL without named entries (linux/posix_acl_xattr.h). Such an ACL overrides
// the umask, which would keep the group from writing new files.
func inheritedMode(mode uint32) []byte {
	const version, owner, group, other, noID = 2, 0x01, 0x04, 0x20, 1<<32 - 1
	acl := binary.LittleEndian.AppendUint32(nil, version)
	for i, tag := range []uint16{owner, group, other} {
		acl = binary.LittleEndian.AppendUint16(acl, tag)
		acl = binary.LittleEndian.AppendUint16(acl, uint16(mode>>(6-3*i)&7))
		acl = binary.LittleEndian.AppendUint32(acl, noID)
	}
	return acl
}
