package shoal

// #include <shoal/shoal.h>
// int shoalGoVisit(void *argument, void *value);
import "C"

import (
	"io/fs"
	"math"
	"strconv"
	"time"
	"unsafe"
)

// ChangeKind says what has happened to a name. A rename is a removal and an addition.
type ChangeKind string

const (
	Added    ChangeKind = "added"
	Removed  ChangeKind = "removed"
	Modified ChangeKind = "modified" // content or attributes changed; a directory's entries and times don't count
	Conflict ChangeKind = "conflict" // only from Undo
)

var changeKinds = map[C.int]ChangeKind{
	C.SHOAL_ADDED: Added, C.SHOAL_REMOVED: Removed, C.SHOAL_MODIFIED: Modified, C.SHOAL_CONFLICT: Conflict}

// Change is one difference between two states of a tree. What is below an added or removed directory is not listed.
type Change struct {
	Kind ChangeKind
	Path string // relative; "." is the top itself
	Type fs.FileMode
}

// RevertOptions are for Restore and Undo, and may each be zero.
type RevertOptions struct {
	DryRun   bool
	OnChange func(Change) error // called for each change before any is reverted; an error cancels them all
}

// Reverted is what Restore or Undo has done, or would do.
type Reverted struct {
	Snapshot           string // the snapshot that was reverted to
	Backup             string // snapshot taken before reverting, to undo the revert; empty if nothing changed
	Changes, Conflicts uint64
}

func newChange(c *C.struct_shoal_change) Change {
	path := C.GoString(c.path)
	if path == "" {
		path = "."
	}
	return Change{changeKinds[c.kind], path, toMode(uint32(c._type))}
}

func (o RevertOptions) flags() C.int {
	if o.DryRun {
		return C.SHOAL_DRY_RUN
	}
	return 0
}

// takeReverted converts the C library's result and frees it. For nil it returns the zero value.
func takeReverted(r *C.struct_shoal_reverted) Reverted {
	if r == nil {
		return Reverted{}
	}
	defer C.shoal_free(unsafe.Pointer(r))
	return Reverted{C.GoString(r.snapshot), C.GoString(r.backup), uint64(r.changes), uint64(r.conflicts)}
}

// DiffSnapshots calls `each` for every difference below dir between the snapshots `from` and `to`, parents first. An
// empty snapshot name means the live tree. An error from `each` stops the walk, and is returned.
func (f *FS) DiffSnapshots(dir, from, to string, each func(Change) error) error {
	return visit(f.ctx, "diff", dir, each, newChange, func(argument unsafe.Pointer) error {
		return f.onTexts("diff", dir, []string{from, to}, func(fs *C.shoal_fs, path *C.char, names []*C.char) (bool, error) {
			r, errno := C.shoal_diff_snapshots(fs, path, names[0], names[1], C.shoal_each_change(C.shoalGoVisit), argument)
			return r < 0, errno
		})
	})
}

// Restore returns the file or tree at name, which may have been removed, to its state in a snapshot. Anything added
// below it since then is removed.
func (f *FS) Restore(name, snapshot string, options RevertOptions) (done Reverted, err error) {
	err = visit(f.ctx, "restore", name, options.OnChange, newChange, func(argument unsafe.Pointer) error {
		return f.onTexts("restore", name, []string{snapshot}, func(fs *C.shoal_fs, path *C.char, names []*C.char) (bool, error) {
			r, errno := C.shoal_restore(fs, path, names[0], options.flags(), C.shoal_each_change(C.shoalGoVisit), argument)
			done = takeReverted(r)
			return r == nil, errno
		})
	})
	return done, err
}

// Undo reverts what one user has changed below a directory since a time, using the last snapshot before that time.
// Anything that other users have changed too is left as it is, and reported as a Conflict.
func (f *FS) Undo(dir string, uid int, since time.Time, options RevertOptions) (done Reverted, err error) {
	if uint64(uid) > math.MaxUint32 {
		return done, pathError("undo", dir, invalid(strconv.Itoa(uid)+" is no id of a user"))
	}
	err = visit(f.ctx, "undo", dir, options.OnChange, newChange, func(argument unsafe.Pointer) error {
		return f.on("undo", dir, func(fs *C.shoal_fs, path *C.char) (bool, error) {
			r, errno := C.shoal_undo(fs, path, C.uid_t(uid), toNanoseconds(since), options.flags(),
				C.shoal_each_change(C.shoalGoVisit), argument)
			done = takeReverted(r)
			return r == nil, errno
		})
	})
	return done, err
}
