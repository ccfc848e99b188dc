package shoal

// #include <shoal/shoal.h>
import "C"

import (
	"math"
	"syscall"
	"time"
	"unsafe"
)

// Special limits of a quota.
const (
	Unlimited uint64 = math.MaxUint64     // usage is only counted
	Unchanged uint64 = math.MaxUint64 - 1 // for SetQuota: this limit stays
)

// ErrNoQuota matches, with errors.Is, the error of FS.Quota for a name to which no quota applies.
var ErrNoQuota error = syscall.ENODATA

// Quota holds a directory's limits and usage. The usage excludes the directory itself, trash and snapshots.
type Quota struct {
	Directory          string // from the root of the cluster
	Inode              uint64 // the inode number of Directory
	MaxBytes, MaxFiles uint64
	Bytes              uint64 // the sizes of the regular files
	Files              uint64 // of all types
	Directories        uint64
	FullIn             time.Duration // at the recent rate; negative if the usage is not growing
}

// Space is the capacity and free space for file data, allowing for the number of copies that new files get.
type Space struct {
	Capacity, Free uint64 // bytes
	Files          uint64
	Copies         uint32
}

// SetQuota limits what is below a directory. Beyond a limit, calls fail with syscall.EDQUOT.
func (f *FS) SetQuota(dir string, maxBytes, maxFiles uint64) error {
	return f.on("setquota", dir, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_set_quota(fs, path, C.uint64_t(maxBytes), C.uint64_t(maxFiles))
		return r < 0, errno
	})
}

// RemoveQuota removes a directory's quota. It is no error if it has none.
func (f *FS) RemoveQuota(dir string) error {
	return f.on("removequota", dir, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_remove_quota(fs, path)
		return r < 0, errno
	})
}

// Quota returns the quota of the nearest directory at or above name, or ErrNoQuota.
func (f *FS) Quota(name string) (quota Quota, err error) {
	err = f.on("quota", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_get_quota(fs, path)
		if r != nil {
			defer C.shoal_free(unsafe.Pointer(r))
			quota = Quota{C.GoString(r.directory), uint64(r.inode), uint64(r.max_bytes), uint64(r.max_files),
				uint64(r.bytes), uint64(r.files), uint64(r.directories), fromSeconds(r.full_in_seconds)}
		}
		return r == nil, errno
	})
	return quota, err
}

// Statfs returns the cluster's capacity and free space, limited by the quotas that apply to name.
func (f *FS) Statfs(name string) (Space, error) {
	var space C.struct_shoal_statfs
	err := f.on("statfs", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		r, errno := C.shoal_statfs_at(fs, path, &space)
		return r < 0, errno
	})
	return Space{uint64(space.capacity_bytes), uint64(space.free_bytes), uint64(space.files), uint32(space.copies)}, err
}
