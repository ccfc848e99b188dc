package store

import (
	"cmp"
	"context"
	"io"
	"path"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/pkg/xattr"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"
)

func (s *Store) PutObject(ctx context.Context, in s3response.PutObjectInput) (out s3response.PutObjectOutput, err error) {
	defer translate(&err)
	to, err := targetOf(ctx, *in.Bucket, *in.Key)
	if err != nil {
		return out, err
	}
	r := record{class: classOf(ctx), metadata: in.Metadata, headers: newHeaders(in.ContentType, in.ContentEncoding, in.ContentDisposition,
		in.ContentLanguage, in.CacheControl, in.Expires, in.WebsiteRedirectLocation)}
	if r.tags, err = parseTags(aws.ToString(in.Tagging)); err != nil {
		return out, err
	}
	from := sourceOf(&in, in.Body, in.ContentLength, cmp.Or(in.ChecksumAlgorithm, types.ChecksumAlgorithm(headerOf(ctx, AlgorithmHeader))))
	from.atMost = request(ctx).IsPost()
	if _, err := s.put(to, &r, from.copyTo); err != nil {
		return out, err
	}
	s.tellExpiry(ctx, to.name, nil)
	out.ETag, out.ChecksumType = r.etag, r.checksum.kind
	r.checksum.copyTo(&out)
	return out, nil
}

// put stores the bytes that produce writes as the object at `to`, and sets r.content to the ETag and checksum that
// produce returns.
func (s *Store) put(to target, r *record, produce func(io.Writer) (content, error)) (modified time.Time, err error) {
	if err := to.check(); err != nil {
		return modified, err
	}
	defer s.pruneAfter(&err, to)
	if isDirKey(to.name) {
		if r.content, err = produce(noData{}); err != nil {
			return modified, err
		}
		return time.Now(), s.putDirectory(to, r)
	}
	file, err := to.createUnnamed()
	if err != nil {
		return modified, err
	}
	defer file.Close()
	if r.content, err = produce(file); err != nil {
		return modified, err
	}
	if modified, err = r.seal(file); err != nil {
		return modified, err
	}
	return modified, s.publishUnnamed(file, to)
}

func (s *Store) putDirectory(to target, r *record) error {
	return s.withKey(to.name, func() error {
		if err := to.check(); err != nil {
			return err
		}
		return to.inDirectory(path.Clean(to.name), func() error { return xattr.LSet(to.name, recordAttr, r.encode()) })
	})
}

type noData struct{}

func (noData) Write(data []byte) (int, error) {
	if len(data) > 0 {
		return 0, s3err.GetAPIError(s3err.ErrDirectoryObjectContainsData)
	}
	return 0, nil
}
