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

// Unlike files.IsMissing, this means that nothing else is in the way.
func isGone(err error) bool { return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE) }

// inDirectory makes dir if use misses it. A deletion may prune it again at any moment.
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

// pruneAfter is deferred by requests that may fail when they have made directories.
func (s *Store) pruneAfter(err *error, to target) {
	if *err != nil {
		s.prune(path.Dir(to.name))
	}
}

// prune removes dir and its parents, as far as they are empty, were made by S3, and are no objects.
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
