package server

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"golang.org/x/net/http/httpguts"

	"shoal-s3/internal/apierr"
	"shoal-s3/internal/store"
)

const metadataPrefix, copySource = "x-amz-meta-", "X-Amz-Copy-Source"

var (
	contentHeaders = strings.Fields("cache-control content-disposition content-encoding content-language content-md5 content-type")
	// These headers describe the signature or the client, and don't affect the operation.
	signingHeaders = strings.Fields(`x-amz-algorithm x-amz-content-sha256 x-amz-credential x-amz-date x-amz-expires
		x-amz-security-token x-amz-signature x-amz-signedheaders x-amz-user-agent`)
	// HTTP allows these list-valued headers to be split over several lines. versitygw reads only the first line, so
	// joinRepeated merges them.
	listHeaders = strings.Fields(`Cache-Control Content-Encoding Content-Language If-Match If-None-Match
		X-Amz-Copy-Source-If-Match X-Amz-Copy-Source-If-None-Match X-Amz-Grant-Full-Control X-Amz-Grant-Read
		X-Amz-Grant-Read-Acp X-Amz-Grant-Write X-Amz-Grant-Write-Acp`)
	// The accepted storage classes: those whose objects S3 serves without a restore. The gateway treats them only as
	// labels.
	storageClasses = strings.Fields("STANDARD REDUCED_REDUNDANCY STANDARD_IA ONEZONE_IA INTELLIGENT_TIERING GLACIER_IR")
)

// isObjectHeader reports whether a query parameter or form field, named in lower case, is to be treated as a request
// header.
func isObjectHeader(name string) bool {
	return slices.Contains(contentHeaders, name) || strings.HasPrefix(name, "x-amz-") && !slices.Contains(signingHeaders, name)
}

func checkHeaderSyntax(name, value string) error {
	if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
		return apierr.BadRequest("InvalidArgument", "%q has characters that a header cannot have, in its name or its value.", name)
	}
	return nil
}

// clarify rewrites a request into the form that versitygw, the S3 server library, understands. It refuses a request
// with options that versitygw would silently ignore. It runs after any signature has been checked.
func (r router) clarify(c fiber.Ctx) error {
	if c.Method() == fiber.MethodOptions || isFormUpload(c) {
		return c.Next()
	}
	if err := cmp.Or(liftQuery(c), joinRepeated(c), checkHeaders(c), checkOperation(c), checkConditions(c), limitDocument(c)); err != nil {
		return r.fail(c, err)
	}
	return c.Next()
}

func joinRepeated(c fiber.Ctx) error {
	header := &c.Request().Header
	for _, name := range listHeaders {
		if values := header.PeekAll(name); len(values) > 1 {
			list := string(bytes.Join(values, []byte(",")))
			header.Del(name)
			header.Set(name, list)
		}
	}
	for name, value := range header.All() {
		single := bytes.HasPrefix(name, []byte("X-Amz-")) && !isMetadata(name) && string(name) != "X-Amz-Object-Attributes"
		if name := string(name); single && c.Get(name) != string(value) && isObjectHeader(strings.ToLower(name)) {
			return apierr.BadRequest("InvalidArgument", "The request has several values for %s.", name)
		}
	}
	return nil
}

// checkHeaders refuses headers that ask for unsupported features, and validates the storage class and checksum
// algorithm. It is also used for form uploads, once their fields have been copied into headers.
func checkHeaders(c fiber.Ctx) error {
	header := &c.Request().Header
	for name, value := range header.All() {
		if feature := unsupportedHeader(string(name), string(value)); feature != "" {
			return store.NotImplemented(feature)
		}
	}
	for _, name := range []string{store.ClassHeader, store.AlgorithmHeader} {
		if value := c.Get(name); value != strings.ToUpper(value) {
			header.Set(name, strings.ToUpper(value))
		}
	}
	if class := c.Get(store.ClassHeader); class != "" && !slices.Contains(storageClasses, class) {
		return apierr.BadRequest("InvalidStorageClass", "The storage class must be one of %s.", strings.Join(storageClasses, ", "))
	}
	return utils.IsChecksumAlgorithmValid(types.ChecksumAlgorithm(c.Get(store.AlgorithmHeader)))
}

// checkOperation refuses the requests that versitygw, the S3 server library, would mistake for a different S3
// operation.
func checkOperation(c fiber.Ctx) error {
	bucket, key := target(c)
	has := func(name string) bool { return len(c.Request().Header.PeekAll(name)) > 0 }
	if key == "" && len(c.Path()) > len("/"+bucket+"/") { // a key of slashes would be routed to the bucket
		if !fiber.IsMethodSafe(c.Method()) && !hasParameter(c, "delete") {
			return apierr.BadRequest("InvalidArgument", "A key cannot begin with a slash.")
		} else if !hasParameter(c, "delete", "delimiter", "list-type", "location", "prefix") {
			return s3err.GetAPIError(s3err.ErrNoSuchKey)
		}
	}
	if c.Method() == fiber.MethodPost && hasParameter(c, "select") {
		return store.NotImplemented("S3 Select")
	}
	switch {
	case c.Method() != fiber.MethodPut:
	case has(copySource) && (key == "" || c.Get(copySource) == ""):
		return apierr.BadRequest("InvalidArgument", "A copy needs a source and a key.")
	case has(copySource+"-Range") && !(has(copySource) && hasParameter(c, "uploadId")):
		return apierr.BadRequest("InvalidArgument", "Only a part of a multipart upload can be copied from a range.")
	case has(fiber.HeaderContentRange) && !hasParameter(c, "uploadId") && !isWhole(c.Get(fiber.HeaderContentRange)):
		return store.NotImplemented("writing a range of an object")
	case !hasParameter(c, "acl", "tagging") && !slices.Contains([]string{"", "null"}, c.Query("versionId")):
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgVersionId, c.Query("versionId"))
	}
	return nil
}

// isWhole reports whether a Content-Range covers the entire object. Uploaders in browsers send that header even for a
// file that fits into one request.
func isWhole(contentRange string) bool {
	var last, length int64
	_, err := fmt.Sscanf(contentRange, "bytes 0-%d/%d", &last, &length)
	return err == nil && last+1 == length
}

// checkConditions refuses a modifying request with a precondition header, such as If-Match, that the operation would
// ignore.
func checkConditions(c fiber.Ctx) error {
	if fiber.IsMethodSafe(c.Method()) {
		return nil
	}
	_, key := target(c)
	plain := key != "" && !hasParameter(c, "acl", "tagging")
	deletes := plain && c.Method() == fiber.MethodDelete && !hasParameter(c, "uploadId")
	writes := plain && c.Method() != fiber.MethodDelete
	for name, checked := range map[string]bool{
		"If-Match": writes || deletes, "If-None-Match": writes || key == "" && c.Method() == fiber.MethodPut,
		"If-Unmodified-Since": false, "X-Amz-If-Match-Initiated-Time": false,
		"X-Amz-If-Match-Last-Modified-Time": deletes, "X-Amz-If-Match-Size": deletes,
	} {
		if !checked && c.Get(name) != "" {
			return store.NotImplemented(name + " for this operation")
		}
	}
	if size := c.Get("X-Amz-If-Match-Size"); size != "" {
		if _, err := strconv.ParseInt(size, 10, 64); err != nil {
			return apierr.BadRequest("InvalidArgument", "x-amz-if-match-size must be a number.")
		}
	}
	// versitygw ignores a date that it can't parse or that lies in the future, so fail the precondition here.
	if date := c.Get("X-Amz-If-Match-Last-Modified-Time"); date != "" && utils.ParsePreconditionDateHeader(date) == nil {
		return s3err.GetPreconditionFailedErr(s3err.ConditionIfMatchLastModTime)
	}
	return nil
}
