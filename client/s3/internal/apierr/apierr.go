// Package apierr makes the errors of S3 that versitygw lacks, or words differently.
package apierr

import (
	"fmt"
	"net/http"

	"github.com/versity/versitygw/s3err"
)

// New returns an error with the given HTTP status, S3 error code and formatted message.
func New(status int, code, format string, values ...any) s3err.APIError {
	return s3err.APIError{HTTPStatusCode: status, Code: code, Description: fmt.Sprintf(format, values...)}
}

// BadRequest returns an error with HTTP status 400 and the given S3 error code and formatted message.
func BadRequest(code, format string, values ...any) s3err.APIError {
	return New(http.StatusBadRequest, code, format, values...)
}
