package shoal

// #include <shoal/shoal.h>
import "C"

import (
	"io"
	"io/fs"
	"os"
	"sort"
	"syscall"
)

// directory is the state of a File that is an open directory. Entries are fetched in batches.
type directory struct {
	dir    *C.shoal_dir
	opened fs.FileInfo // the directory's attributes when it was opened
}

func (f *FS) openDir(name string) (*directory, error) {
	opened, err := f.Stat(name)
	if err != nil {
		return nil, err
	}
	d := &directory{opened: opened}
	err = f.on("open", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		var errno error
		d.dir, errno = C.shoal_opendir(fs, path)
		return d.dir == nil, errno
	})
	if err != nil {
		return nil, err
	}
	return d, nil
}

func (d *directory) close() { C.shoal_closedir(d.dir) }

// onDirectory runs work with the locks that keep the directory open and stop others from moving its position.
func (f *File) onDirectory(op string, work func(*directory) error) error {
	if f == nil {
		return fs.ErrInvalid
	}
	f.place.Lock()
	defer f.place.Unlock()
	f.mutex.RLock()
	defer f.mutex.RUnlock()
	if f.closed {
		return pathError(op, f.name, fs.ErrClosed)
	}
	if f.directory == nil {
		return pathError(op, f.name, refused(syscall.ENOTDIR))
	}
	return pathError(op, f.name, work(f.directory))
}

// statDirectory stats an open directory. The library can do that only by name, so if the name is gone or now belongs to
// another file, it returns the attributes from the time of opening.
func (f *File) statDirectory() (found fs.FileInfo, err error) {
	err = f.onDirectory("stat", func(d *directory) error {
		if found, err = f.fs.Stat(f.name); err != nil || !SameFile(found, d.opened) {
			found = d.opened
		}
		return nil
	})
	return found, err
}

func (f *File) rewind() error {
	return f.onDirectory("seek", func(d *directory) error {
		again, err := f.fs.openDir(f.name)
		if err != nil {
			return err
		}
		if !SameFile(again.opened, d.opened) {
			again.close()
			return &Error{syscall.ESTALE, "the directory has been moved or removed: open it again"}
		}
		d.close()
		*d = *again
		return nil
	})
}

// list reads up to n entries of the directory f (all if n <= 0), and converts each with `as`.
func list[T any](f *File, n int, as func(*info) T) ([]T, error) {
	entries := []T{}
	err := f.onDirectory("readdir", func(d *directory) error {
		for n <= 0 || len(entries) < n {
			var entry *C.struct_shoal_dirent
			err := call(f.fs.ctx, func() (bool, error) {
				var errno error // cgo sets it to 0 before the call
				entry, errno = C.shoal_readdir(d.dir)
				return entry == nil && errno != nil, errno
			})
			if entry == nil {
				return err
			}
			entries = append(entries, as(newInfo(C.GoString(entry.name), &entry.stat)))
		}
		return nil
	})
	if err == nil && n > 0 && len(entries) == 0 {
		err = io.EOF
	}
	return entries, err
}

// ReadDir gives up to n entries of a directory, or all that are left if n is not positive; in no order.
func (f *File) ReadDir(n int) ([]fs.DirEntry, error) {
	return list(f, n, func(i *info) fs.DirEntry { return i })
}

// Readdir is like ReadDir, but returns each entry as Lstat would.
func (f *File) Readdir(n int) ([]fs.FileInfo, error) {
	return list(f, n, func(i *info) fs.FileInfo { return i })
}

// Readdirnames is like ReadDir, but returns only the names.
func (f *File) Readdirnames(n int) ([]string, error) { return list(f, n, (*info).Name) }

// ReadDir lists a directory, sorted by name.
func (f *FS) ReadDir(name string) ([]fs.DirEntry, error) {
	d, err := f.openDir(name)
	if err != nil {
		return nil, pathError("open", name, err)
	}
	file := &File{fs: f, name: name, flags: os.O_RDONLY, directory: d}
	defer file.Close()
	entries, err := file.ReadDir(-1)
	sort.Slice(entries, func(i, j int) bool { return entries[i].Name() < entries[j].Name() })
	return entries, err
}
