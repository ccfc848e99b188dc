package shoal

// #include <shoal/shoal.h>
// int shoalGoVisit(void *argument, void *value);
import "C"

import (
	"time"
	"unsafe"
)

// Snapshot is a state of a directory, readable as .snapshots/NAME in it and in each directory below.
type Snapshot struct {
	Name      string
	Created   time.Time
	Bytes     uint64 // of data that was replaced or removed before the next snapshot, not counting copies
	Inherited bool   // it was taken of a directory above
	Scheduled bool
}

// Schedule says how often snapshots are taken, and how long each is kept. The zero Schedule takes none.
type Schedule struct{ Every, Keep time.Duration }

// Mirrored is the result of one call of Mirror.
type Mirrored struct {
	Snapshot string // the snapshot that source and target now both have
	Created  time.Time
	Files    uint64 // made, changed or removed
	Bytes    uint64 // sent
}

func newSnapshot(s *C.struct_shoal_snapshot) Snapshot {
	return Snapshot{C.GoString(s.name), fromNanoseconds(s.created_ns), uint64(s.bytes), s.inherited != 0, s.scheduled != 0}
}

// CreateSnapshot takes a snapshot of dir that is consistent across all clients. If name is empty, the snapshot is named
// after the time.
func (f *FS) CreateSnapshot(dir, name string) (made Snapshot, err error) {
	err = f.onTexts("createsnapshot", dir, []string{name}, func(fs *C.shoal_fs, path *C.char, names []*C.char) (bool, error) {
		r, errno := C.shoal_create_snapshot(fs, path, names[0])
		if r != nil {
			defer C.shoal_free(unsafe.Pointer(r))
			made = newSnapshot(r)
		}
		return r == nil, errno
	})
	return made, err
}

// DeleteSnapshot deletes a snapshot that was taken of this directory.
func (f *FS) DeleteSnapshot(dir, name string) error {
	return f.onTexts("deletesnapshot", dir, []string{name}, func(fs *C.shoal_fs, path *C.char, names []*C.char) (bool, error) {
		r, errno := C.shoal_delete_snapshot(fs, path, names[0])
		return r < 0, errno
	})
}

// RenameSnapshot renames a snapshot that was taken of this directory.
func (f *FS) RenameSnapshot(dir, from, to string) error {
	return f.onTexts("renamesnapshot", dir, []string{from, to}, func(fs *C.shoal_fs, path *C.char, names []*C.char) (bool, error) {
		r, errno := C.shoal_rename_snapshot(fs, path, names[0], names[1])
		return r < 0, errno
	})
}

// Snapshots lists the snapshots that contain dir, oldest first.
func (f *FS) Snapshots(dir string) (all []Snapshot, err error) {
	add := func(s Snapshot) error {
		all = append(all, s)
		return nil
	}
	err = visit(f.ctx, "snapshots", dir, add, newSnapshot, func(argument unsafe.Pointer) error {
		return f.on("snapshots", dir, func(fs *C.shoal_fs, path *C.char) (bool, error) {
			r, errno := C.shoal_list_snapshots(fs, path, C.shoal_each_snapshot(C.shoalGoVisit), argument)
			return r < 0, errno
		})
	})
	return all, err
}

// SetSnapshotSchedule lets the servers take and delete snapshots of a directory.
func (f *FS) SetSnapshotSchedule(dir string, s Schedule) error {
	if err := wholeSeconds(s.Every, s.Keep); err != nil {
		return pathError("setsnapshotschedule", dir, err)
	}
	schedule := C.struct_shoal_schedule{
		every_seconds: C.int64_t(s.Every / time.Second), keep_seconds: C.int64_t(s.Keep / time.Second)}
	return f.on("setsnapshotschedule", dir, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_set_snapshot_schedule(fs, path, &schedule)
		return r < 0, errno
	})
}

// SnapshotSchedule gives a directory's own schedule.
func (f *FS) SnapshotSchedule(dir string) (Schedule, error) {
	var schedule C.struct_shoal_schedule
	err := f.on("snapshotschedule", dir, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_get_snapshot_schedule(fs, path, &schedule)
		return r < 0, errno
	})
	return Schedule{fromSeconds(schedule.every_seconds), fromSeconds(schedule.keep_seconds)}, err
}

// Mirror makes `target` in another cluster equal to a new snapshot of dir, verifies it, and takes a snapshot there. It
// sends only what has changed since the last call. For the first call, target must be empty or missing. It obeys f's
// context, and ignores that of `other`.
func (f *FS) Mirror(dir string, other *FS, target string) (round Mirrored, err error) {
	there, err := other.hold()
	if err != nil {
		return round, linkError("mirror", dir, target, err)
	}
	defer other.calls.Done()
	err = f.onTwo("mirror", dir, target, func(fs *C.shoal_fs, from, to *C.char) (bool, error) {
		r, errno := C.shoal_mirror(fs, from, there, to)
		if r != nil {
			defer C.shoal_free(unsafe.Pointer(r))
			round = Mirrored{C.GoString(r.snapshot), fromNanoseconds(r.created_ns), uint64(r.files), uint64(r.bytes)}
		}
		return r == nil, errno
	})
	return round, err
}
