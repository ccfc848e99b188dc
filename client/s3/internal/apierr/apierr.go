// Package apierr makes the errors of S3 that versitygw lacks, or words differently.
package apierr

import (
	"fmt"
	"net/http"

	"github.com/versity/versitygw/s3err"
)

// New takes the status of HTTP, the code of S3, and a message for people.
func New(status int, code, format string, values ...any) s3err.APIError {
	return s3err.APIError{HTTPStatusCode: status, Code: code, Description: fmt.Sprintf(format, values...)}
}

// BadRequest is New with the status of most errors.
func BadRequest(code, format string, values ...any) s3err.APIError {
	return New(http.StatusBadRequest, code, format, values...)
}
