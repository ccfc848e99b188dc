package store

import (
	"errors"
	"log"
	"net/http"

	"github.com/versity/versitygw/s3err"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/apierr"
)

var errNoSuchKey = s3err.GetAPIError(s3err.ErrNoSuchKey)

// Translate gives errors of the file system their S3 codes. Any other would be a 500, which clients retry.
func Translate(err error) s3err.S3Error {
	var known s3err.S3Error
	var errno unix.Errno
	if errors.As(err, &known) {
		return known
	}
	errors.As(err, &errno)
	switch errno {
	case unix.EDQUOT:
		return s3err.GetAPIError(s3err.ErrQuotaExceeded)
	case unix.ENOSPC:
		return s3err.GetAPIError(s3err.ErrNoSpaceLeftOnDevice)
	case unix.EISDIR:
		return s3err.GetAPIError(s3err.ErrExistingObjectIsDirectory)
	case unix.ENOTDIR, unix.ELOOP:
		return s3err.GetAPIError(s3err.ErrObjectParentIsFile)
	case unix.EACCES, unix.EPERM, unix.EROFS:
		return apierr.New(http.StatusForbidden, "AccessDenied", "The file system refuses the gateway: %v.", err)
	}
	log.Printf("error: %q", err)
	return s3err.GetAPIError(s3err.ErrInternalError)
}

// translate is deferred by the methods that versitygw calls.
func translate(err *error) {
	if *err != nil {
		*err = Translate(*err)
	}
}

// NotImplemented is the answer to a request for this feature.
func NotImplemented(feature string) s3err.APIError {
	return apierr.New(http.StatusNotImplemented, "NotImplemented", "Shoal does not support %s.", feature)
}
