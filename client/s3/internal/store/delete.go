package store

import (
	"cmp"
	"context"
	"errors"
	"path"
	"sync"
	"syscall"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/pkg/xattr"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"shoal-s3/internal/files"
)

const maxDeletions = 1000 // keys in one DeleteObjects request; more are refused

func (s *Store) DeleteObject(_ context.Context, in *s3.DeleteObjectInput) (_ *s3.DeleteObjectOutput, err error) {
	defer translate(&err)
	dir, err := s.remove(*in.Bucket, types.ObjectIdentifier{
		Key: in.Key, VersionId: in.VersionId, ETag: in.IfMatch, LastModifiedTime: in.IfMatchLastModifiedTime, Size: in.IfMatchSize,
	})
	if err != nil {
		return nil, err
	}
	s.prune(dir)
	return &s3.DeleteObjectOutput{}, nil
}

func (s *Store) DeleteObjects(ctx context.Context, in *s3.DeleteObjectsInput) (out s3response.DeleteResult, _ error) {
	if len(in.Delete.Objects) > maxDeletions {
		return out, s3err.GetAPIError(s3err.ErrMalformedXML)
	}
	var mutex sync.Mutex
	dirs := map[string]bool{}
	inParallel(len(in.Delete.Objects), func(i int) error {
		id := in.Delete.Objects[i]
		dir, err := s.remove(*in.Bucket, id)
		mutex.Lock()
		defer mutex.Unlock()
		if err != nil {
			out.Error = append(out.Error, s3err.ObjectDeleteError(id.Key, id.VersionId, Translate(err)))
		} else {
			out.Deleted = append(out.Deleted, types.DeletedObject{Key: id.Key, VersionId: id.VersionId})
			dirs[dir] = true
		}
		return nil
	})
	for dir := range dirs {
		s.prune(dir)
	}
	if isQuiet(ctx) {
		out.Deleted = nil
	}
	return out, nil
}

// remove deletes an object, and returns its directory, which the caller should prune if it is now empty. A missing key
// is not an error.
func (s *Store) remove(bucket string, id types.ObjectIdentifier) (string, error) {
	name, err := pathOf(bucket, aws.ToString(id.Key))
	if err := cmp.Or(err, checkVersion(aws.ToString(id.VersionId))); err != nil {
		return "", err
	}
	err = s.removeIf(name, func(o *object) error {
		if id.ETag != nil && !o.matches(*id.ETag) {
			return s3err.GetPreconditionFailedErr(s3err.ConditionIfMatch)
		}
		others := backend.ObjectDeletePreconditions{IfMatchLastModTime: id.LastModifiedTime, IfMatchSize: id.Size}
		return backend.EvaluateObjectDeletePreconditions(o.etag, o.modified(), o.size(), others)
	})
	if isDirKey(name) && (err == nil || err == errNoSuchKey && id.ETag == nil) {
		err = s.removeFolder(name)
	}
	if err == errNoSuchKey || files.IsMissing(err) {
		err = nil
	}
	return path.Dir(name), err
}

// removeFolder removes a directory if it is empty and is not itself an object ("name/"), even one that was made through
// a mount.
func (s *Store) removeFolder(name string) error {
	return s.withKey(name, func() error {
		if _, err := statObject(name); err != errNoSuchKey {
			return err
		}
		if err := files.Rmdir(name); !errors.Is(err, syscall.ENOTEMPTY) {
			return err
		}
		return nil
	})
}

// removeIf calls check under the key's lock, and removes the object if check returns nil. Otherwise it returns check's
// error.
func (s *Store) removeIf(name string, check func(*object) error) error {
	return s.withKey(name, func() error {
		o, err := statObject(name)
		if err == nil {
			err = check(o)
		}
		if err != nil {
			return err
		} else if o.info.IsDir() {
			return xattr.LRemove(name, recordAttr)
		}
		return files.Unlink(name)
	})
}
