package store

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/google/uuid"
	"github.com/pkg/xattr"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

// Extended attribute of a directory: a hash of its path, and a time by which the directory was at that path.
const arrivedAttr = recordAttr + ".arrived"

// placeOf returns a short hash of a directory's path. Stored on the directory, it reveals a later rename.
func placeOf(dir string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(dir))) }

func changed(info fs.FileInfo) time.Time { return time.Unix(files.Stat(info).Ctim.Unix()) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// arrivals computes the latest time at which an object can have got its current key, from which lifecycle rules count
// its age. It uses the file's ctime, which programs can't set and which a rename advances. Renaming a parent directory
// advances only that directory's ctime, but so does any change of its entries. So a lifecycle scan stores on a
// directory the ctime that it had when first found at its path, unless the gateway made it there.
type arrivals struct {
	notes bool
	dirs  map[string]time.Time
}

func (a *arrivals) since(name string, info fs.FileInfo) time.Time {
	return later(changed(info), a.ofPath(parentOf(name)))
}

func (a *arrivals) ofPath(dir string) time.Time {
	if isBucket(dir) {
		return time.Time{}
	}
	if a.dirs == nil {
		a.dirs = map[string]time.Time{}
	}
	if _, known := a.dirs[dir]; !known {
		a.dirs[dir] = later(a.ofDirectory(dir), a.ofPath(parentOf(dir)))
	}
	return a.dirs[dir]
}

func (a *arrivals) ofDirectory(name string) time.Time {
	place := placeOf(name)
	if made, _ := xattr.LGet(name, madeAttr); string(made) == place {
		return time.Time{}
	}
	var seconds int64
	noted, _ := xattr.LGet(name, arrivedAttr)
	if _, err := fmt.Sscanf(string(noted), place+" %d.", &seconds); err == nil {
		return time.Unix(seconds, 0)
	}
	dir, err := files.Open(name, unix.O_DIRECTORY)
	if err != nil {
		return time.Now()
	}
	defer dir.Close()
	info, err := dir.Stat()
	if err != nil {
		return time.Now()
	}
	if a.notes {
		xattr.FSet(dir, arrivedAttr, fmt.Appendf(nil, "%s %d.", place, changed(info).Unix())) // a failure only delays expiry
	}
	return changed(info)
}

// began returns when a multipart upload started. It takes the later of the time in the upload's id, from a gateway's
// clock, and the atime of the upload's directory, from the cluster's clock. Reading a directory does not change its
// atime.
func (u upload) began() time.Time {
	id, notAnID := uuid.Parse(path.Base(string(u)))
	info, err := os.Lstat(string(u))
	if notAnID != nil || err != nil {
		return time.Now()
	}
	return later(time.Unix(id.Time().UnixTime()), time.Unix(files.Stat(info).Atim.Unix()))
}

// agreedNow returns the earlier of this machine's time and the metaserver's, so that one fast clock can't expire
// objects early.
func agreedNow() (time.Time, error) {
	if err := files.Touch(scanLock); err != nil {
		return time.Time{}, err
	}
	info, err := os.Lstat(scanLock)
	if now := time.Now(); err != nil || now.Before(changed(info)) {
		return now, err
	}
	return changed(info), nil
}
