package shoal

// #include <shoal/shoal.h>
// #include <stdlib.h>
import "C"

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// Stat describes a file, following symbolic links.
func (f *FS) Stat(name string) (fs.FileInfo, error) {
	var stat C.struct_shoal_stat
	err := f.on("stat", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_stat(fs, path, &stat)
		return r < 0, errno
	})
	if err != nil {
		return nil, err
	}
	return newInfo(base(name), &stat), nil
}

// Lstat describes a file. It does not follow a final symbolic link.
func (f *FS) Lstat(name string) (fs.FileInfo, error) {
	var stat C.struct_shoal_stat
	err := f.on("lstat", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_lstat(fs, path, &stat)
		return r < 0, errno
	})
	if err != nil {
		return nil, err
	}
	return newInfo(base(name), &stat), nil
}

// ReadFile reads a whole file.
func (f *FS) ReadFile(name string) ([]byte, error) {
	file, err := f.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	bytes := make([]byte, info.Size()+1) // the spare byte lets one read reach EOF, unless the file has grown
	for size := 0; ; {
		n, err := file.ReadAt(bytes[size:], int64(size))
		size += n
		if err == io.EOF {
			return bytes[:size], nil
		}
		if err != nil {
			return bytes[:size], err
		}
		bytes = append(bytes, make([]byte, len(bytes))...)
	}
}

// WriteFile makes a file with these bytes, or replaces those of one that exists.
func (f *FS) WriteFile(name string, data []byte, mode fs.FileMode) error {
	file, err := f.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = buffered{file}.Write(data)
	if closed := file.Close(); err == nil {
		err = closed
	}
	return err
}

// Sub gives a directory as a file system of its own, an *FS. Links can't lead out of it.
func (f *FS) Sub(dir string) (fs.FS, error) {
	root, err := absolute(dir)
	if err != nil {
		return nil, pathError("sub", dir, err)
	}
	sub, err := f.Share(Options{"root": root})
	if err != nil {
		return nil, pathError("sub", dir, err)
	}
	return sub, nil
}

// Mkdir makes a directory.
func (f *FS) Mkdir(name string, mode fs.FileMode) error {
	return f.on("mkdir", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_mkdir(fs, path, fromMode(mode))
		return r < 0, errno
	})
}

// MkdirAll makes a directory with those above it. It is no error if it exists.
func (f *FS) MkdirAll(name string, mode fs.FileMode) error {
	info, err := f.Stat(name)
	if err == nil && !info.IsDir() {
		err = refused(syscall.ENOTDIR)
	} else if os.IsNotExist(err) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ELOOP) ||
		errors.Is(err, syscall.ENAMETOOLONG) {
		return f.mkdirWithParents(name, mode)
	}
	return pathError("mkdir", name, err)
}

// mkdirWithParents creates name and its parents. It avoids shoal_mkdirs, whose errors differ from os.MkdirAll's.
func (f *FS) mkdirWithParents(name string, mode fs.FileMode) error {
	if slash := strings.LastIndexByte(name, '/'); slash > 0 {
		if err := f.MkdirAll(name[:slash], mode); err != nil {
			return err
		}
	}
	err := f.Mkdir(name, mode)
	if os.IsExist(err) {
		if info, _ := f.Lstat(name); info != nil && info.IsDir() { // somebody else was faster
			return nil
		}
	}
	return err
}

const errRoot = invalid("the root directory can't be removed")

// Remove removes a file, a link, or an empty directory.
func (f *FS) Remove(name string) error {
	if name == "." {
		return pathError("remove", name, errRoot)
	}
	return f.on("remove", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_remove(fs, path)
		return r < 0, errno
	})
}

// RemoveAll removes a file or a whole directory tree; the servers do the recursion. A missing name is not an error.
func (f *FS) RemoveAll(name string) error {
	if name == "." {
		return pathError("removeall", name, errRoot)
	}
	err := f.on("removeall", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_remove_tree(fs, path)
		return r < 0, errno
	})
	if os.IsPermission(err) {
		err = f.removeRest(name)
	}
	if os.IsNotExist(err) {
		return nil
	}
	return err
}

// removeRest removes a tree entry by entry, and stops at the first that can't be removed, so that the error names it.
func (f *FS) removeRest(name string) error {
	err := f.Remove(name)
	if info, _ := f.Lstat(name); err == nil || info == nil || !info.IsDir() {
		return err
	}
	entries, err := f.ReadDir(name)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := f.removeRest(name + "/" + entry.Name()); err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	return f.Remove(name)
}

// CopyAll copies a file, or a directory with all that is below it. The bytes pass from server to server.
func (f *FS) CopyAll(from, to string) error {
	return f.onTwo("copy", from, to, func(fs *C.shoal_fs, from, to *C.char) (bool, error) {
		r, errno := C.shoal_copy_tree(fs, from, to)
		return r < 0, errno
	})
}

// Clone copies a file or tree by copy-on-write: both share the data until either is written. `to` must not exist.
func (f *FS) Clone(from, to string) error {
	return f.onTwo("clone", from, to, func(fs *C.shoal_fs, from, to *C.char) (bool, error) {
		r, errno := C.shoal_clone(fs, from, to)
		return r < 0, errno
	})
}

// Rename renames a file or directory, replacing any file at `to`. As with os.Rename, it never replaces a directory.
func (f *FS) Rename(from, to string) error {
	if there, err := f.Lstat(to); err == nil && there.IsDir() {
		moved, err := f.Lstat(from)
		if err == nil && (from == to || !SameFile(moved, there)) {
			err = syscall.EEXIST
		}
		return linkError("rename", from, to, err)
	}
	return f.onTwo("rename", from, to, func(fs *C.shoal_fs, from, to *C.char) (bool, error) {
		r, errno := C.shoal_rename(fs, from, to)
		return r < 0, errno
	})
}

// Link makes a second name of a file.
func (f *FS) Link(existing, name string) error {
	return f.onTwo("link", existing, name, func(fs *C.shoal_fs, existing, path *C.char) (bool, error) {
		r, errno := C.shoal_link(fs, existing, path)
		return r < 0, errno
	})
}

// Symlink makes a symbolic link. The target is stored as it is.
func (f *FS) Symlink(target, name string) error {
	cTarget, err := toText(target)
	if err != nil {
		return pathError("symlink", name, err)
	}
	defer C.free(unsafe.Pointer(cTarget))
	return f.on("symlink", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_symlink(fs, cTarget, path)
		return r < 0, errno
	})
}

// ReadLink gives the target of a symbolic link.
func (f *FS) ReadLink(name string) (string, error) {
	var target [4096]byte // PATH_MAX
	var size C.ssize_t
	err := f.on("readlink", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		var errno error
		size, errno = C.shoal_readlink(fs, path, (*C.char)(unsafe.Pointer(&target[0])), C.size_t(len(target)))
		return size < 0, errno
	})
	if err != nil {
		return "", err
	}
	return string(target[:size]), nil
}

// Readlink is ReadLink by the name that it has in package os.
func (f *FS) Readlink(name string) (string, error) { return f.ReadLink(name) }

// Chmod changes permissions.
func (f *FS) Chmod(name string, mode fs.FileMode) error {
	return f.on("chmod", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_chmod(fs, path, fromMode(mode))
		return r < 0, errno
	})
}

// Chown changes owner and group; -1 leaves one as it is.
func (f *FS) Chown(name string, uid, gid int) error {
	return f.on("chown", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_chown(fs, path, C.uid_t(uint32(uid)), C.gid_t(uint32(gid)))
		return r < 0, errno
	})
}

// Chtimes changes the times of access and modification; the zero Time leaves one as it is.
func (f *FS) Chtimes(name string, accessed, modified time.Time) error {
	times := [2]C.struct_timespec{toTime(accessed), toTime(modified)}
	return f.on("chtimes", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_utimens(fs, path, &times[0])
		return r < 0, errno
	})
}

// toTime converts t to a timespec, and the zero Time to UTIME_OMIT. The servers store 64-bit nanoseconds, so times
// outside that range are clamped, as on a local disk.
func toTime(t time.Time) C.struct_timespec {
	const omit = 1<<30 - 2 // UTIME_OMIT
	const most = math.MaxInt64/int64(time.Second) - 1
	switch {
	case t.IsZero():
		return C.struct_timespec{tv_nsec: omit}
	case t.Unix() > most:
		t = time.Unix(most, 0)
	case t.Unix() < -most:
		t = time.Unix(-most, 0)
	}
	return C.struct_timespec{tv_sec: C.time_t(t.Unix()), tv_nsec: C.long(t.Nanosecond())}
}

// Truncate changes the size of a file.
func (f *FS) Truncate(name string, size int64) error {
	return f.on("truncate", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_truncate(fs, path, C.off_t(size))
		return r < 0, errno
	})
}

// Location lists the machines that store a byte range of a file. The lists are empty for a hole.
type Location struct {
	Offset, Size     int64
	Hosts, Addresses []string // names, and HOST:PORT of the servers there
}

// Locate tells where the parts of a file are, for schedulers that bring work to data.
func (f *FS) Locate(name string) ([]Location, error) {
	var all []Location
	err := f.on("locate", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		found, errno := C.shoal_locate(fs, path, 0, 1<<52)
		if found == nil {
			return true, errno
		}
		defer C.shoal_locations_free(found)
		for {
			part := C.shoal_location_at(found, C.size_t(len(all)))
			if part == nil {
				return false, nil
			}
			all = append(all, Location{int64(part.offset), int64(part.size), toTexts(part.hosts), toTexts(part.addresses)})
		}
	})
	return all, err
}

func toTexts(list **C.char) (texts []string) {
	for ; *list != nil; list = (**C.char)(unsafe.Add(unsafe.Pointer(list), unsafe.Sizeof(*list))) {
		texts = append(texts, C.GoString(*list))
	}
	return texts
}

// Sync makes everything that was written here, and all that the cluster has acknowledged to anyone, survive a power cut.
func (f *FS) Sync() error {
	return f.on("sync", ".", func(fs *C.shoal_fs, _ *C.char) (bool, error) {
		r, errno := C.shoal_sync(fs)
		return r < 0, errno
	})
}
