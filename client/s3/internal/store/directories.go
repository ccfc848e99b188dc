package store

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"

	"github.com/pkg/xattr"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

// isGone reports whether err means that a path does not exist. Unlike files.IsMissing, it is false if a file or
// symbolic link is in the way.
func isGone(err error) bool { return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE) }

// inDirectory calls use. If that fails because dir does not exist, it creates dir and tries again, repeatedly, since a
// concurrent deletion may remove the empty directory at any moment.
func (t target) inDirectory(dir string, use func() error) error {
	const tries = 100
	err := use()
	for i := 0; i < tries && isGone(err); i++ {
		if err = t.makeDirectory(dir); err == nil {
			err = use()
		}
	}
	return err
}

func (t target) makeDirectory(dir string) error {
	if isBucket(dir) {
		return checkBucket(dir)
	}
	err := os.Mkdir(dir, 0o777)
	if isGone(err) {
		if err = t.makeDirectory(parentOf(dir)); err == nil {
			err = os.Mkdir(dir, 0o777)
		}
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err == nil {
		err = xattr.LSet(dir, madeAttr, []byte(placeOf(dir)))
	}
	if err == nil && t.needsChown() {
		err = os.Lchown(dir, t.owner.UserID, t.owner.GroupID)
	}
	return err
}

// pruneAfter removes the empty directories that a request made for its object, if *err says that the request failed.
// Call it with defer.
func (s *Store) pruneAfter(err *error, to target) {
	if *err != nil {
		s.prune(path.Dir(to.name))
	}
}

// prune removes dir and then its parents. It stops at the first that is not empty, was not made by the gateway, or is
// itself an object ("name/").
func (s *Store) prune(dir string) {
	for err := error(nil); (err == nil || isGone(err)) && !isBucket(dir); dir = parentOf(dir) {
		err = s.withKey(dir+"/", func() error {
			attributes, err := xattr.LList(dir)
			if err != nil || !slices.Contains(attributes, madeAttr) || slices.Contains(attributes, recordAttr) {
				return cmp.Or(err, fs.ErrExist)
			}
			return files.Rmdir(dir)
		})
	}
}
