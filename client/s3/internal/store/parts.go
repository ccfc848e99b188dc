package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/pkg/xattr"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

// How long the response to UploadPart waits for the part to be appended to the assembled object. Waiting keeps the
// assembly in step with the upload, but clients give up after 30 to 60 s.
const joinTimeout = 5 * time.Second

// part describes an uploaded part of a multipart upload. Its file may hold only the first bytes: the rest may have
// moved into the assembled object or into extra files (see piece).
type part struct {
	content
	number             int32
	inode, mtime, size int64
	held               int64 // the current length of the part's file, which may be less than size
	intact             bool  // false if the file was modified through a mount
}

func (u upload) statPart(number int32) (p part, err error) {
	info, err := os.Lstat(u.part(number))
	if err != nil {
		return p, err
	}
	r, err := decode(xattr.LGet(u.part(number), recordAttr))
	if err != nil {
		return p, err
	}
	p = part{content: r.content, number: number, inode: int64(files.Stat(info).Ino), held: info.Size()}
	fmt.Sscanf(r.stamp, "%d.%d", &p.size, &p.mtime)
	p.intact = r.stamp == stampOf(info) || p.held < p.size
	return p, nil
}

func (*Store) UploadPart(_ context.Context, in *s3.UploadPartInput) (_ *s3.UploadPartOutput, err error) {
	defer translate(&err)
	u, r, err := findUpload(*in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return nil, err
	}
	from := sourceOf(in, in.Body, in.ContentLength, r.checksum.algorithm)
	if r.checksum.algorithm != "" && r.checksum.algorithm != from.checksum.algorithm {
		return nil, s3err.GetChecksumTypeMismatchErr(r.checksum.algorithm, from.checksum.algorithm)
	}
	added, err := u.addPart(*in.PartNumber, from.copyTo)
	if err != nil {
		return nil, u.orGone(err)
	}
	out := &s3.UploadPartOutput{ETag: &added.etag}
	added.checksum.copyTo(out)
	return out, nil
}

func (s *Store) UploadPartCopy(ctx context.Context, in *s3.UploadPartCopyInput) (out s3response.CopyPartResult, err error) {
	defer translate(&err)
	u, r, err := findUpload(*in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return out, err
	}
	from, err := s.openSource(ctx, copySource{in.CopySource, in.ExpectedSourceBucketOwner, in.CopySourceIfMatch,
		in.CopySourceIfNoneMatch, in.CopySourceIfModifiedSince, in.CopySourceIfUnmodifiedSince})
	if err != nil {
		return out, err
	}
	defer from.file.Close()
	offset, length, err := backend.ParseCopySourceRange(from.size(), aws.ToString(in.CopySourceRange))
	if err != nil {
		return out, err
	}
	added, err := u.addPart(*in.PartNumber, func(file io.Writer) (content, error) {
		return from.copyRange(file, offset, min(length, from.size()-offset), r.checksum.algorithm)
	})
	out.ETag, out.LastModified = &added.etag, time.Now()
	added.checksum.copyTo(&out)
	return out, u.orGone(err)
}

func (u upload) addPart(number int32, produce func(io.Writer) (content, error)) (r record, err error) {
	file, err := files.Open(string(u), os.O_RDWR|unix.O_TMPFILE)
	if err != nil {
		return r, err
	}
	defer file.Close()
	to := &partFile{file: file, upload: u, number: number}
	if r.content, err = produce(to); err != nil || to.refusal != nil && to.isPresent(r.content) {
		return r, err
	} else if to.refusal != nil {
		return r, to.refusal
	}
	if _, err := r.seal(file); err != nil {
		return r, err
	}
	if err = files.Link(file, u.part(number)); errors.Is(err, fs.ErrExist) {
		err = u.replacePart(file, number)
	}
	if err != nil {
		return r, err
	}
	// Append the parts received so far to the future object. An error is ignored here: completing the upload tries
	// again, and reports it.
	waitAtMost(joinTimeout, func() { u.joinReady(number) })
	if _, err = os.Lstat(u.whole()); files.IsMissing(err) {
		u.discardSoon()
	}
	return r, err
}

// replacePart replaces an existing part with file. It takes the upload's lock, so that a part never changes while it is
// being appended to the assembled object.
func (u upload) replacePart(file *os.File, number int32) error {
	whole, err := u.lock()
	if err != nil {
		return err
	}
	defer whole.Close()
	spare := string(u) + "/spare-" + rand.Text()
	if err := files.Link(file, spare); err != nil {
		return err
	}
	pieces, err := u.namesWith(piecePrefix(number))
	if err == nil {
		err = files.Rename(spare, u.part(number), unix.RENAME_EXCHANGE)
	}
	if err != nil {
		pieces = nil
	}
	return cmp.Or(err, discardFiles(append(pieces, spare)))
}

func (s *Store) ListParts(ctx context.Context, in *s3.ListPartsInput) (out s3response.ListPartsResult, err error) {
	defer translate(&err)
	after, err := strconv.Atoi(cmp.Or(aws.ToString(in.PartNumberMarker), "0"))
	if err != nil {
		return out, s3err.GetInvalidArgMaxLimiter("part-number-marker", *in.PartNumberMarker)
	}
	u, r, err := findUpload(*in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return out, err
	}
	out = s3response.ListPartsResult{
		Bucket: *in.Bucket, Key: *in.Key, UploadID: *in.UploadId, PartNumberMarker: after, MaxParts: int(*in.MaxParts),
		StorageClass: r.storageClass(), ChecksumAlgorithm: r.checksum.algorithm, ChecksumType: r.checksum.kind,
	}
	s.tellAbort(ctx, *in.Bucket, *in.Key, u)
	entries, err := os.ReadDir(string(u))
	if err != nil {
		return out, u.orGone(err)
	}
	for _, entry := range entries {
		if number, err := strconv.Atoi(entry.Name()); err == nil && number > after {
			out.Parts = append(out.Parts, s3response.Part{PartNumber: number})
		}
	}
	slices.SortFunc(out.Parts, func(a, b s3response.Part) int { return a.PartNumber - b.PartNumber })
	if out.IsTruncated = out.MaxParts > 0 && len(out.Parts) > out.MaxParts; out.IsTruncated {
		out.Parts, out.NextPartNumberMarker = out.Parts[:out.MaxParts], out.Parts[out.MaxParts-1].PartNumber
	}
	return out, inParallel(len(out.Parts), func(i int) error {
		listed := &out.Parts[i]
		p, err := u.statPart(int32(listed.PartNumber))
		listed.ETag, listed.Size, listed.LastModified = p.etag, p.size, time.Unix(0, p.mtime).Truncate(time.Second)
		p.checksum.copyTo(listed)
		return u.orGone(err)
	})
}
