package store

import (
	"cmp"
	"context"
	"encoding/xml"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// The store reads these headers from the request itself, because versitygw does not pass them on for all operations.
// Package server has already validated their values.
const ClassHeader, AlgorithmHeader = "X-Amz-Storage-Class", "X-Amz-Checksum-Algorithm"

func headerOf(ctx context.Context, name string) string {
	return string(request(ctx).Request.Header.Peek(name))
}

// classOf returns the storage class that the request asks for, in its stored form, in which STANDARD is "".
func classOf(ctx context.Context) string {
	if class := headerOf(ctx, ClassHeader); class != string(types.StorageClassStandard) {
		return class
	}
	return ""
}

// storageClass returns the object's S3 storage class. It is only a label, and does not change how the file is stored.
func (r *record) storageClass() types.StorageClass {
	return cmp.Or(types.StorageClass(r.class), types.StorageClassStandard)
}

// isQuiet tells whether DeleteObjects is to report only its failures.
func isQuiet(ctx context.Context) bool {
	var document struct{ Quiet bool }
	return xml.Unmarshal(request(ctx).Request.Body(), &document) == nil && document.Quiet
}
