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

// Translate maps a file system error to an S3 error. An unknown error is logged and becomes a 500, which clients retry.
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

// translate replaces a non-nil *err with its S3 error. Call it with defer.
func translate(err *error) {
	if *err != nil {
		*err = Translate(*err)
	}
}

// NotImplemented returns the 501 error for a request that needs the named, unsupported feature.
func NotImplemented(feature string) s3err.APIError {
	return apierr.New(http.StatusNotImplemented, "NotImplemented", "Shoal does not support %s.", feature)
}
