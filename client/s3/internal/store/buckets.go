package store

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/backend/meta"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

// bucketSettings stores ACLs, policies and the like for the posix back end. Every request asks for several.
type bucketSettings struct {
	meta.XattrMeta
	cache files.Cache[[]byte]
}

const settingPrefix = "shoal.s3."

func (b *bucketSettings) RetrieveAttribute(_ *os.File, bucket, key, setting string) ([]byte, error) {
	value, err := b.read(path.Join(bucket, key), setting)
	if len(value) > 0 {
		return value, nil
	}
	// A directory that a mount has made has no owner. Nor has one that ListBuckets must skip.
	if setting == "acl" && (err == nil || files.IsMissing(err) || errors.Is(err, fs.ErrPermission)) {
		return []byte("{}"), nil
	}
	return nil, cmp.Or(err, meta.ErrNoSuchKey)
}

func (b *bucketSettings) read(dir, setting string) ([]byte, error) {
	info, err := os.Lstat(dir)
	if err != nil {
		return nil, err
	}
	name, version := setting+"/"+dir, files.VersionOf(info)
	value, current := b.cache.Get(name, version)
	if !current {
		if value, err = b.XattrMeta.RetrieveAttribute(nil, dir, "", settingPrefix+setting); err != nil && err != meta.ErrNoSuchKey {
			return nil, err
		}
		b.cache.Put(name, version, value, cap(value))
	}
	return value, nil
}

func (b *bucketSettings) StoreAttribute(file *os.File, bucket, key, setting string, value []byte) error {
	return b.XattrMeta.StoreAttribute(file, bucket, key, settingPrefix+setting, value)
}

func (b *bucketSettings) DeleteAttribute(bucket, key, setting string) error {
	return b.XattrMeta.DeleteAttribute(bucket, key, settingPrefix+setting)
}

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

// GetBucketAcl precedes every request for a bucket, so the other methods need not check its name.
func (s *Store) GetBucketAcl(ctx context.Context, in *s3.GetBucketAclInput) (_ []byte, err error) {
	defer translate(&err)
	if err := checkBucket(*in.Bucket); err != nil {
		return nil, err
	}
	return s.Posix.GetBucketAcl(context.WithoutCancel(ctx), in) // fasthttp cancels all requests when it begins to drain
}

// GetBucketPolicy precedes most requests, too.
func (s *Store) GetBucketPolicy(ctx context.Context, bucket string) (_ []byte, err error) {
	defer translate(&err)
	if err := checkBucket(bucket); err != nil {
		return nil, err
	}
	return s.Posix.GetBucketPolicy(context.WithoutCancel(ctx), bucket)
}

// GetObjectLockConfiguration precedes every change of an object.
func (*Store) GetObjectLockConfiguration(_ context.Context, bucket string) ([]byte, error) {
	return nil, s3err.GetBucketErr(s3err.ErrObjectLockConfigurationNotFound, bucket)
}

// OwnerOf gives an empty ID for a bucket that a mount has made.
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
	if account(ctx).Role == auth.RoleAdmin && checkBucket(*in.Bucket) == nil { // many clients begin by creating their bucket
		return s3err.GetBucketErr(s3err.ErrBucketAlreadyOwnedByYou, *in.Bucket)
	}
	if strings.Contains(*in.Bucket, "..") && checkBucket(*in.Bucket) != nil { // no host name; those that exist are served
		return s3err.GetBucketErr(s3err.ErrInvalidBucketName, *in.Bucket)
	}
	return s.Posix.CreateBucket(ctx, in, acl)
}

// DeleteBucket ends with rmdir, so that it never takes along a file that was just written.
func (*Store) DeleteBucket(_ context.Context, bucket string) (err error) {
	defer translate(&err)
	notEmpty := s3err.GetBucketErr(s3err.ErrBucketNotEmpty, bucket)
	dir, err := files.Open(bucket, unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(2)
	if err != nil && err != io.EOF {
		return err
	}
	if slices.ContainsFunc(names, func(name string) bool { return name != files.Hidden }) {
		return notEmpty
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
