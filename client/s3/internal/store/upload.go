package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/google/uuid"
	"github.com/pkg/xattr"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

// upload is the path of a multipart upload's directory. The directory carries the S3 metadata of the future object. It
// holds the parts, named by number, and the file "whole", which becomes the object. The upload exists as long as
// "whole" does.
type upload string

func uploadsDir(bucket string) string { return bucket + "/" + files.Hidden }

func (u upload) whole() string            { return string(u) + "/whole" }
func (u upload) part(number int32) string { return fmt.Sprintf("%s/%d", u, number) }

func (u upload) orGone(err error) error {
	if files.IsMissing(err) {
		return s3err.GetNoSuchUploadErr(path.Base(string(u)))
	}
	return err
}

func (u upload) record() (record, error) {
	if _, err := os.Lstat(u.whole()); err != nil {
		return record{}, err
	}
	r, err := decode(xattr.LGet(string(u), recordAttr))
	if home, err := u.home(); err != nil {
		return record{}, err
	} else if r.home != "" && r.home != home {
		return record{}, unix.ENOENT
	}
	r.home = ""
	return r, err
}

func (u upload) home() (string, error) {
	info, err := os.Lstat(string(u))
	if err != nil {
		return "", err
	}
	return fmt.Sprint(files.Stat(info).Ino), nil
}

func findUpload(bucket, key, id string) (upload, record, error) {
	u := upload(uploadsDir(bucket) + "/" + id)
	if parsed, err := uuid.Parse(id); err != nil || parsed.String() != id {
		return "", record{}, s3err.GetNoSuchUploadErr(id)
	}
	r, err := u.record()
	if err == nil && r.key != key {
		err = unix.ENOENT
	}
	return u, r, u.orGone(err)
}

// lock opens and locks the file that will become the object. The lock is on that file itself, so that Shoal refuses
// writes to it from a gateway that has lost the lock.
func (u upload) lock() (*os.File, error) {
	whole, err := files.OpenLocked(u.whole(), 0)
	if err == nil {
		if _, err = os.Lstat(u.whole()); err != nil { // completed or aborted meanwhile
			whole.Close()
		}
	}
	return whole, err
}

func (s *Store) CreateMultipartUpload(ctx context.Context, in s3response.CreateMultipartUploadInput) (out s3response.InitiateMultipartUploadResult, err error) {
	defer translate(&err)
	to, err := targetOf(ctx, *in.Bucket, *in.Key)
	if err != nil {
		return out, err
	}
	if isDirKey(to.name) {
		return out, s3err.GetAPIError(s3err.ErrDirectoryObjectContainsData)
	}
	if err := to.check(); err != nil {
		return out, err
	}
	r := record{key: *in.Key, class: classOf(ctx), metadata: in.Metadata, headers: newHeaders(in.ContentType, in.ContentEncoding,
		in.ContentDisposition, in.ContentLanguage, in.CacheControl, in.Expires, in.WebsiteRedirectLocation)}
	r.checksum = checksum{algorithm: in.ChecksumAlgorithm, kind: in.ChecksumType}
	if r.tags, err = parseTags(aws.ToString(in.Tagging)); err != nil {
		return out, err
	}
	whole, err := to.createUnnamed()
	if err != nil {
		return out, err
	}
	defer whole.Close()
	if err := os.Mkdir(uploadsDir(*in.Bucket), 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return out, err
	}
	id := uuid.Must(uuid.NewV7()).String() // a version 7 UUID holds the start time, and sorts by it
	u := upload(uploadsDir(*in.Bucket) + "/" + id)
	if err := os.Mkdir(string(u), 0o700); err != nil {
		return out, err
	}
	if r.home, err = u.home(); err == nil {
		err = xattr.LSet(string(u), recordAttr, r.encode())
	}
	if err == nil {
		err = files.Link(whole, u.whole())
	}
	if err != nil {
		files.Rmdir(string(u))
		return out, err
	}
	s.tellAbort(ctx, *in.Bucket, *in.Key, u)
	return s3response.InitiateMultipartUploadResult{Bucket: *in.Bucket, Key: *in.Key, UploadId: id}, nil
}

func (*Store) AbortMultipartUpload(_ context.Context, in *s3.AbortMultipartUploadInput) (err error) {
	defer translate(&err)
	u, _, err := findUpload(*in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return err
	}
	if err := u.abort(); err != nil {
		return u.orGone(err)
	}
	u.discardSoon()
	return nil
}

func (u upload) abort() error {
	whole, err := u.lock()
	if err != nil {
		return err
	}
	defer whole.Close()
	return files.Rename(u.whole(), string(u)+"/aborted", 0)
}

// uploadsIn returns the bucket's multipart uploads, sorted by key and then oldest first.
func uploadsIn(bucket string) (uploads []s3response.Upload, err error) {
	entries, err := os.ReadDir(uploadsDir(bucket))
	if err != nil && !files.IsMissing(err) {
		return nil, err
	}
	for _, entry := range entries {
		id, notAnID := uuid.Parse(entry.Name())
		r, err := upload(uploadsDir(bucket) + "/" + entry.Name()).record()
		if notAnID != nil || files.IsMissing(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		uploads = append(uploads, s3response.Upload{
			Key: r.key, UploadID: entry.Name(), Initiated: time.Unix(id.Time().UnixTime()),
			StorageClass: r.storageClass(), ChecksumAlgorithm: r.checksum.algorithm, ChecksumType: r.checksum.kind,
		})
	}
	slices.SortStableFunc(uploads, func(a, b s3response.Upload) int { return cmp.Compare(a.Key, b.Key) })
	return uploads, nil
}

func (*Store) ListMultipartUploads(ctx context.Context, in *s3.ListMultipartUploadsInput) (out s3response.ListMultipartUploadsResult, err error) {
	defer translate(&err)
	var p page
	if err := p.chooseEncoding(ctx); err != nil {
		return out, err
	}
	defer p.encodeUploads(&out)
	q, afterID := newQuery(in.Bucket, in.Prefix, in.Delimiter, in.KeyMarker, in.MaxUploads), aws.ToString(in.UploadIdMarker)
	out = s3response.ListMultipartUploadsResult{
		Bucket: q.bucket, Prefix: q.prefix, Delimiter: q.delimiter, KeyMarker: q.after, UploadIDMarker: afterID, MaxUploads: q.limit,
	}
	uploads, err := uploadsIn(q.bucket)
	for _, one := range uploads {
		if !strings.HasPrefix(one.Key, q.prefix) {
			continue
		}
		next := q.rollUp(one.Key)
		if next.key < q.after || next.key == q.after && (next.isPrefix || afterID == "" || one.UploadID <= afterID) {
			continue
		}
		if len(out.Uploads)+len(out.CommonPrefixes) == q.limit {
			out.IsTruncated, out.NextKeyMarker, out.NextUploadIDMarker = q.limit > 0, q.after, afterID
			break
		}
		if q.after, afterID = next.key, one.UploadID; next.isPrefix {
			out.CommonPrefixes = append(out.CommonPrefixes, s3response.CommonPrefix{Prefix: next.key})
		} else {
			out.Uploads = append(out.Uploads, one)
		}
	}
	return out, err
}
