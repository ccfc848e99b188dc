package store

import (
	"cmp"
	"context"
	"encoding/xml"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// versitygw does not pass these on for all operations. The server has checked their values.
const ClassHeader, AlgorithmHeader = "X-Amz-Storage-Class", "X-Amz-Checksum-Algorithm"

func headerOf(ctx context.Context, name string) string {
	return string(request(ctx).Request.Header.Peek(name))
}

// classOf is what a new object's record says about its storage class.
func classOf(ctx context.Context) string {
	if class := headerOf(ctx, ClassHeader); class != string(types.StorageClassStandard) {
		return class
	}
	return ""
}

// storageClass is only a name: it does not change how the file is stored.
func (r *record) storageClass() types.StorageClass {
	return cmp.Or(types.StorageClass(r.class), types.StorageClassStandard)
}

// isQuiet tells whether DeleteObjects is to report only its failures.
func isQuiet(ctx context.Context) bool {
	var document struct{ Quiet bool }
	return xml.Unmarshal(request(ctx).Request.Body(), &document) == nil && document.Quiet
}
