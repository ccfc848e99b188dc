package shoal

// #include <shoal/shoal.h>
// #include <stdlib.h>
// int shoalGoVisit(void *argument, void *value);
import "C"

import (
	"io/fs"
	"time"
	"unsafe"
)

// Trash is the trash setting that applies to a path.
type Trash struct {
	On           bool
	Directory    string // the directory with the setting, from the cluster's root; empty if none
	Keep         time.Duration
	Names, Bytes uint64 // in its trash
}

// TrashEntry is one removed name.
type TrashEntry struct {
	Path             string // relative to the directory that is walked
	Info             fs.FileInfo
	Removed, Expires time.Time
	RemovedBy        uint32
	Replaced         bool // by a rename
	DirectoryRemoved bool // its directory is in the trash, too
}

// UndeleteOptions selects what Undelete restores, and where to. A zero field counts as not set.
type UndeleteOptions struct {
	To string // restore it under this name instead
	// Restore only what was removed between these times. Without Since, restore the latest burst of removals: go back
	// in time until two removals are five seconds apart.
	Since, Before time.Time
}

// Undeleted is what Undelete has done.
type Undeleted struct {
	Names, Bytes uint64 // restored
	Earlier      uint64 // names left in the trash because they were removed before the restored ones
	Taken        uint64 // names left in the trash because another file now has that name
}

// SetTrash sets whether names removed below dir are kept in a trash, and for how long. A `keep` of 0 leaves the time
// unchanged; the default is seven days.
func (f *FS) SetTrash(dir string, on bool, keep time.Duration) error {
	if err := wholeSeconds(keep); err != nil {
		return pathError("settrash", dir, err)
	}
	flag, seconds := C.int(0), C.int64_t(-1)
	if on {
		flag = 1
	}
	if keep != 0 {
		seconds = C.int64_t(keep / time.Second)
	}
	return f.on("settrash", dir, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_set_trash(fs, path, flag, seconds)
		return r < 0, errno
	})
}

// Trash gives the setting that holds for a name.
func (f *FS) Trash(name string) (trash Trash, err error) {
	err = f.on("trash", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_get_trash(fs, path)
		if r != nil {
			defer C.shoal_free(unsafe.Pointer(r))
			trash = Trash{r.on != 0, C.GoString(r.directory), fromSeconds(r.keep_seconds), uint64(r.names), uint64(r.bytes)}
		}
		return r == nil, errno
	})
	return trash, err
}

func newTrashEntry(e *C.struct_shoal_trash_entry) TrashEntry {
	path := C.GoString(e.path)
	return TrashEntry{path, newInfo(base(path), &e.stat), fromNanoseconds(e.removed_ns), fromNanoseconds(e.expires_ns),
		uint32(e.removed_by), e.replaced != 0, e.directory_removed != 0}
}

// WalkTrash calls `each` for every name in the trash below dir. An error from `each` stops the walk, and is returned.
func (f *FS) WalkTrash(dir string, each func(TrashEntry) error) error {
	return visit(f.ctx, "walktrash", dir, each, newTrashEntry, func(argument unsafe.Pointer) error {
		return f.on("walktrash", dir, func(fs *C.shoal_fs, path *C.char) (bool, error) {
			r, errno := C.shoal_list_trash(fs, path, C.shoal_each_trash_entry(C.shoalGoVisit), argument)
			return r < 0, errno
		})
	})
}

// EmptyTrash deletes for good what was removed below a directory.
func (f *FS) EmptyTrash(dir string) (names uint64, err error) {
	err = f.on("emptytrash", dir, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_empty_trash(fs, path)
		if r >= 0 {
			names = uint64(r)
		}
		return r < 0, errno
	})
	return names, err
}

// Undelete brings back what was last removed at this name, or below it if it is a directory. Nothing is replaced.
func (f *FS) Undelete(name string, options UndeleteOptions) (Undeleted, error) {
	how := C.struct_shoal_undelete_options{since_ns: toNanoseconds(options.Since), before_ns: toNanoseconds(options.Before)}
	if options.To != "" {
		var err error
		if how.to, err = toPath(options.To); err != nil {
			return Undeleted{}, pathError("undelete", options.To, err)
		}
		defer C.free(unsafe.Pointer(how.to))
	}
	var done C.struct_shoal_undeleted
	err := f.on("undelete", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_undelete(fs, path, &how, &done)
		return r < 0, errno
	})
	return Undeleted{uint64(done.names), uint64(done.bytes), uint64(done.earlier), uint64(done.taken)}, err
}
