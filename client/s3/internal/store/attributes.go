package store

import (
	"cmp"
	"context"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"
)

// PartsCount is the context key under which GetObjectAttributes stores the object's number of parts, for package server
// to add to the response.
type PartsCount struct{}

func (*Store) GetObjectAttributes(ctx context.Context, in *s3.GetObjectAttributesInput) (out s3response.GetObjectAttributesResponse, err error) {
	defer translate(&err)
	o, err := openKey(*in.Bucket, *in.Key, aws.ToString(in.VersionId))
	if err != nil {
		return out, err
	}
	defer o.file.Close()
	out.ETag, out.ObjectSize, out.LastModified = backend.TrimEtag(&o.etag), aws.Int64(o.size()), aws.Time(o.modified())
	out.StorageClass = o.storageClass()
	if o.checksum.value != "" {
		out.Checksum = &types.Checksum{ChecksumType: o.checksum.kind}
		o.checksum.copyTo(out.Checksum)
	}
	if o.upload != "" {
		out.ObjectParts, err = o.listParts(ctx, aws.ToString(in.PartNumberMarker), in.MaxParts)
	}
	return out, err
}

func (o *object) listParts(ctx context.Context, marker string, limit *int32) (*s3response.ObjectParts, error) {
	after, err := strconv.Atoi(cmp.Or(marker, "0"))
	if err != nil || after < 0 {
		return nil, s3err.GetInvalidArgMaxLimiter("part-number-marker", marker)
	}
	if limit == nil {
		return nil, s3err.GetInvalidArgMaxLimiter("max-parts", headerOf(ctx, "X-Amz-Max-Parts"))
	}
	sizes, err := o.partSizes()
	request(ctx).SetUserValue(PartsCount{}, len(sizes))
	page := &s3response.ObjectParts{PartNumberMarker: after, NextPartNumberMarker: after, MaxParts: int(*limit)}
	for i := after; i < len(sizes) && len(page.Parts) < page.MaxParts; i++ {
		page.Parts = append(page.Parts, types.ObjectPart{PartNumber: aws.Int32(int32(i + 1)), Size: &sizes[i]})
		page.NextPartNumberMarker, page.IsTruncated = i+1, i+1 < len(sizes)
	}
	return page, err
}
