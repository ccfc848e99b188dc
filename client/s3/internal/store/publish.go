package store

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"

	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3err"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

var errExists = s3err.GetPreconditionFailedErr(s3err.ConditionIfNoneMatch)

// target is where a request puts an object, for whom, and on what conditions.
type target struct {
	name                 string
	owner                auth.Account
	ifMatch, ifNoneMatch string
}

func targetOf(ctx context.Context, bucket, key string) (target, error) {
	name, err := pathOf(bucket, key)
	header := &request(ctx).Request.Header
	return target{name, account(ctx), string(header.Peek("If-Match")), string(header.Peek("If-None-Match"))}, err
}

// check is final only under the key's lock.
func (t target) check() error {
	if t.ifMatch == "" && t.ifNoneMatch == "" {
		return nil
	}
	current, err := statObject(t.name)
	switch {
	case err == errNoSuchKey && t.ifMatch == "":
		return nil
	case err != nil:
		return err
	case t.ifMatch != "" && !current.matches(t.ifMatch):
		return s3err.GetPreconditionFailedErr(s3err.ConditionIfMatch)
	case t.ifNoneMatch != "" && current.matches(t.ifNoneMatch):
		return errExists
	}
	return nil
}

// Anonymous requests have no account.
func (t target) needsChown() bool {
	return t.owner.Access != "" && (t.owner.UserID != os.Geteuid() || t.owner.GroupID != os.Getegid())
}

// createUnnamed uses the nearest directory that exists, so that the file gets its group, default ACL, quota and number
// of copies. If the request fails or the gateway dies, nothing is left.
func (t target) createUnnamed() (*os.File, error) {
	if info, err := os.Lstat(t.name); err == nil && info.IsDir() {
		return nil, unix.EISDIR
	}
	for dir := parentOf(t.name); ; dir = parentOf(dir) {
		file, err := files.Open(dir, os.O_RDWR|unix.O_TMPFILE)
		if isGone(err) && isBucket(dir) {
			return nil, s3err.GetBucketErr(s3err.ErrNoSuchBucket, dir)
		} else if isGone(err) {
			continue
		}
		if err == nil && t.needsChown() {
			if err = file.Chown(t.owner.UserID, t.owner.GroupID); err != nil {
				file.Close()
			}
		}
		return file, err
	}
}

func (s *Store) publishUnnamed(file *os.File, to target) error {
	if to.ifMatch == "" { // taking a free name needs no lock
		err := to.inDirectory(parentOf(to.name), func() error { return files.Link(file, to.name) })
		if !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return s.withKey(to.name, func() error {
		if err := to.check(); err != nil {
			return err
		}
		return inTransit(file, to.renameFrom)
	})
}

// inTransit names a file for rename, because link can't replace one.
func inTransit(file *os.File, rename func(from string) error) error {
	name := transitDir + "/" + rand.Text()
	if err := files.Link(file, name); err != nil {
		return err
	}
	err := rename(name)
	if err != nil {
		files.Unlink(name)
	}
	return err
}

// renameFrom needs the key's lock.
func (t target) renameFrom(name string) error {
	var flags uint
	if t.ifNoneMatch == "*" {
		flags = unix.RENAME_NOREPLACE // mounts take no lock
	}
	err := t.inDirectory(parentOf(t.name), func() error { return files.Rename(name, t.name, flags) })
	if errors.Is(err, unix.EEXIST) {
		return errExists
	}
	return err
}
