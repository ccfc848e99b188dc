package store

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3response"

	"shoal-s3/internal/apierr"
)

// page is one page of results for ListObjects, ListObjectsV2 or ListObjectVersions.
type page struct {
	objects  []s3response.Object
	prefixes []types.CommonPrefix
	last     string // the page's last key if more pages follow; otherwise empty
	encoding types.EncodingType
}

func newQuery(bucket, prefix, delimiter, after *string, limit *int32) query {
	return query{*bucket, aws.ToString(prefix), aws.ToString(delimiter), aws.ToString(after), int(aws.ToInt32(limit)), uptime(), nil}
}

func (s *Store) list(ctx context.Context, q query, withOwner bool) (p page, err error) {
	defer translate(&err)
	if err := p.chooseEncoding(ctx); err != nil {
		return p, err
	}
	var owner *types.Owner
	if withOwner {
		if owner, err = s.OwnerOf(ctx, q.bucket); err != nil {
			return p, err
		}
	}
	s.ahead.await(q)
	entries, err := s.find(q)
	if err != nil {
		return p, err
	}
	if len(entries) > q.limit {
		entries, p.last = entries[:q.limit], entries[q.limit-1].key
	}
	objects, err := describe(q.bucket, entries, s.statListed)
	if err == nil && p.last != "" {
		next := query{strings.Clone(q.bucket), strings.Clone(q.prefix), strings.Clone(q.delimiter), strings.Clone(p.last), q.limit, q.began, nil}
		s.ahead.start(next, func() {
			entries, _ := s.find(next)
			describe(next.bucket, entries, s.statListed)
		})
	}
	for i, o := range objects {
		if key := p.encode(entries[i].key); entries[i].isPrefix {
			p.prefixes = append(p.prefixes, types.CommonPrefix{Prefix: &key})
		} else if o != nil {
			p.objects = append(p.objects, o.listed(key, owner))
		}
	}
	return p, err
}

// describe looks up the metadata of a listing's entries in parallel. The result has nil for common prefixes, and for
// objects that no longer exist or whose lookup failed.
func describe(bucket string, entries []entry, stat func(string) (*object, error)) ([]*object, error) {
	objects, failures := make([]*object, len(entries)), make([]error, len(entries))
	inParallel(len(entries), func(i int) (err error) {
		if !entries[i].isPrefix {
			if objects[i], err = stat(bucket + "/" + entries[i].key); err != errNoSuchKey {
				failures[i] = err
			}
		}
		return nil
	})
	return objects, cmp.Or(failures...)
}

func (o *object) listed(key string, owner *types.Owner) s3response.Object {
	out := s3response.Object{
		Key: &key, ETag: &o.etag, Size: aws.Int64(o.size()), LastModified: aws.Time(o.modified()), Owner: owner,
		StorageClass: types.ObjectStorageClass(o.storageClass()), ChecksumType: o.checksum.kind,
	}
	if o.checksum.algorithm != "" {
		out.ChecksumAlgorithm = []types.ChecksumAlgorithm{o.checksum.algorithm}
	}
	return out
}

func (s *Store) ListObjects(ctx context.Context, in *s3.ListObjectsInput) (s3response.ListObjectsResult, error) {
	q := newQuery(in.Bucket, in.Prefix, in.Delimiter, in.Marker, in.MaxKeys)
	p, err := s.list(ctx, q, true)
	return s3response.ListObjectsResult{
		Name: in.Bucket, Delimiter: optional(p.encode(q.delimiter)), MaxKeys: in.MaxKeys, EncodingType: p.encoding,
		Prefix: aws.String(p.encodeSparingly(q.prefix)),
		Marker: aws.String(p.encode(q.after)), NextMarker: optional(p.encode(p.last)), IsTruncated: aws.Bool(p.last != ""),
		Contents: p.objects, CommonPrefixes: p.prefixes,
	}, err
}

// A continuation token holds this process's start time, its uptime when the listing began, and the last key listed.
const tokenFormat = "%x.%x.%s"

func (q *query) resume(token string) error {
	var process int64
	var began time.Duration
	var encoded string
	_, err := fmt.Sscanf(token, tokenFormat, &process, &began, &encoded)
	last, decodeErr := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || decodeErr != nil {
		return apierr.BadRequest("InvalidArgument", "The continuation token is not from a listing.")
	}
	if q.after = string(last); process == started.UnixNano() {
		q.began = began
	}
	return nil
}

func (s *Store) ListObjectsV2(ctx context.Context, in *s3.ListObjectsV2Input) (out s3response.ListObjectsV2Result, err error) {
	q := newQuery(in.Bucket, in.Prefix, in.Delimiter, in.StartAfter, in.MaxKeys)
	if token := aws.ToString(in.ContinuationToken); token != "" {
		if err := q.resume(token); err != nil {
			return out, err
		}
	}
	p, err := s.list(ctx, q, aws.ToBool(in.FetchOwner))
	out = s3response.ListObjectsV2Result{
		Name: in.Bucket, Delimiter: optional(p.encode(q.delimiter)), MaxKeys: in.MaxKeys, EncodingType: p.encoding,
		Prefix: aws.String(p.encode(q.prefix)), StartAfter: optional(p.encode(aws.ToString(in.StartAfter))),
		IsTruncated: aws.Bool(p.last != ""), KeyCount: aws.Int32(int32(len(p.objects) + len(p.prefixes))),
		Contents: p.objects, CommonPrefixes: p.prefixes,
	}
	if request(ctx).QueryArgs().Has("continuation-token") {
		out.ContinuationToken = in.ContinuationToken
	}
	if p.last != "" {
		last := base64.RawURLEncoding.EncodeToString([]byte(p.last))
		out.NextContinuationToken = aws.String(fmt.Sprintf(tokenFormat, started.UnixNano(), int64(q.began), last))
	}
	return out, err
}

// ListObjectVersions lists each object as its only version, "null". Many tools use it to empty a bucket, even without
// versioning.
func (s *Store) ListObjectVersions(ctx context.Context, in *s3.ListObjectVersionsInput) (s3response.ListVersionsResult, error) {
	q := newQuery(in.Bucket, in.Prefix, in.Delimiter, in.KeyMarker, in.MaxKeys)
	p, err := s.list(ctx, q, true)
	out := s3response.ListVersionsResult{
		Name: in.Bucket, Delimiter: optional(p.encode(q.delimiter)), MaxKeys: in.MaxKeys, EncodingType: p.encoding,
		Prefix: aws.String(p.encode(q.prefix)), KeyMarker: aws.String(p.encode(q.after)), VersionIdMarker: in.VersionIdMarker,
		IsTruncated: aws.Bool(p.last != ""), CommonPrefixes: p.prefixes,
	}
	if p.last != "" {
		out.NextKeyMarker, out.NextVersionIdMarker = aws.String(p.encode(p.last)), aws.String("null")
	}
	for _, o := range p.objects {
		out.Versions = append(out.Versions, s3response.ObjectVersion{
			Key: o.Key, ETag: o.ETag, Size: o.Size, LastModified: o.LastModified, Owner: o.Owner,
			ChecksumAlgorithm: o.ChecksumAlgorithm, ChecksumType: o.ChecksumType,
			IsLatest: aws.Bool(true), VersionId: aws.String("null"), StorageClass: types.ObjectVersionStorageClass(o.StorageClass),
		})
	}
	return out, err
}
