package store

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

func checkBucket(bucket string) error {
	if !utils.IsValidBucketName(bucket) {
		return s3err.GetBucketErr(s3err.ErrInvalidBucketName, bucket)
	}
	info, err := os.Lstat(bucket)
	if files.IsMissing(err) || err == nil && !info.IsDir() {
		return s3err.GetBucketErr(s3err.ErrNoSuchBucket, bucket)
	}
	return err
}

// GetBucketAcl returns the bucket's ACL. versitygw calls it to authorize the operations on a bucket and its objects,
// except CreateBucket, so their methods need not validate the bucket's name.
func (s *Store) GetBucketAcl(ctx context.Context, in *s3.GetBucketAclInput) (_ []byte, err error) {
	// The call into Posix below ignores cancellation, because fasthttp cancels all requests when a shutdown begins.
	defer translate(&err)
	if err := checkBucket(*in.Bucket); err != nil {
		return nil, err
	}
	if err := s.settings.use(*in.Bucket); err != nil {
		return nil, err
	}
	return s.Posix.GetBucketAcl(context.WithoutCancel(ctx), in)
}

// GetBucketPolicy returns the bucket's stored policy. versitygw calls it to authorize most requests.
func (s *Store) GetBucketPolicy(ctx context.Context, bucket string) (_ []byte, err error) {
	defer translate(&err)
	if err := checkBucket(bucket); err != nil {
		return nil, err
	}
	if err := s.settings.use(bucket); err != nil { // for an anonymous request, this runs before GetBucketAcl
		return nil, err
	}
	return s.Posix.GetBucketPolicy(context.WithoutCancel(ctx), bucket)
}

// GetObjectLockConfiguration reports that the bucket has no object lock. versitygw asks before it replaces or deletes
// an object.
func (*Store) GetObjectLockConfiguration(_ context.Context, bucket string) ([]byte, error) {
	return nil, s3err.GetBucketErr(s3err.ErrObjectLockConfigurationNotFound, bucket)
}

// OwnerOf returns the bucket's owner. The ID is empty for a bucket that was made through a mount.
func (s *Store) OwnerOf(ctx context.Context, bucket string) (*types.Owner, error) {
	data, err := s.GetBucketAcl(ctx, &s3.GetBucketAclInput{Bucket: &bucket})
	if err != nil {
		return nil, err
	}
	acl, err := auth.ParseACL(data)
	return &types.Owner{ID: &acl.Owner, DisplayName: &acl.Owner}, err
}

func (s *Store) CreateBucket(ctx context.Context, in *s3.CreateBucketInput, acl []byte) (err error) {
	defer translate(&err)
	// Many clients begin by creating their bucket, so tell an administrator that an existing one is already theirs.
	if account(ctx).Role == auth.RoleAdmin && checkBucket(*in.Bucket) == nil {
		return s3err.GetBucketErr(s3err.ErrBucketAlreadyOwnedByYou, *in.Bucket)
	}
	// A name with ".." can't be part of a host name, so refuse it for new buckets. Existing ones are still served.
	if strings.Contains(*in.Bucket, "..") && checkBucket(*in.Bucket) != nil {
		return s3err.GetBucketErr(s3err.ErrInvalidBucketName, *in.Bucket)
	}
	return s.Posix.CreateBucket(ctx, in, acl)
}

// DeleteBucket removes an empty bucket. It uses rmdir, not a recursive removal, so that it can't delete a file that was
// just written.
func (*Store) DeleteBucket(_ context.Context, bucket string) (err error) {
	defer translate(&err)
	notEmpty := s3err.GetBucketErr(s3err.ErrBucketNotEmpty, bucket)
	folders, err := emptyFolders(bucket)
	for i := 0; err == nil && i < len(folders); i++ {
		err = unlessMissing(files.Rmdir(folders[i]))
	}
	if errors.Is(err, unix.ENOTEMPTY) {
		return notEmpty
	} else if err != nil {
		return err
	}
	if err := sweepUploads(bucket, func(upload) string { return "its bucket is being deleted" }); err != nil {
		return err
	}
	files.Rmdir(uploadsDir(bucket))
	if err = files.Rmdir(bucket); errors.Is(err, unix.ENOTEMPTY) {
		return notEmpty
	}
	return err
}

// emptyFolders lists the directories below dir, children before their parents. It returns ENOTEMPTY if it finds an
// object or any other file. It skips a bucket's directory of multipart uploads.
func emptyFolders(dir string) (folders []string, _ error) {
	opened, err := files.Open(dir, unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	for {
		next, err := opened.ReadDir(1)
		if err == io.EOF {
			return folders, nil
		} else if err != nil {
			return nil, err
		}
		name := dir + "/" + next[0].Name()
		if isBucket(dir) && next[0].Name() == files.Hidden {
			continue
		}
		if _, err := statObject(name + "/"); !next[0].IsDir() || err != errNoSuchKey {
			return nil, unix.ENOTEMPTY
		}
		below, err := emptyFolders(name)
		if unlessMissing(err) != nil {
			return nil, err
		}
		folders = append(append(folders, below...), name)
	}
}
