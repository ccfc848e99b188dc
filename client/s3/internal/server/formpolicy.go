package server

import (
	"errors"
	"io"
	"maps"

	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3err"
)

const maxFormFile = 5 << 30

// limitedFile fails as soon as a form's file is too long for its policy, or at its end if it is too short.
type limitedFile struct {
	form   *form
	policy *auth.POSTPolicy  // nil for an anonymous form
	signed map[string]string // the fields as they were sent
	bucket string

	length, shortest int64
}

// applyPolicy checks all conditions of a signed form but the file's length, which only reading it can tell.
func (l *limitedFile) applyPolicy() (err error) {
	if l.policy, err = auth.ParsePOSTPolicyBase64(l.form.fields["policy"]); err != nil {
		return err
	}
	for l.signed = maps.Clone(l.form.fields); ; {
		var short s3err.EntityTooSmallError
		if err := l.check(l.shortest); !errors.As(err, &short) {
			return err
		}
		l.shortest = short.MinSizeAllowed
	}
}

func (l *limitedFile) check(length int64) error {
	if length > maxFormFile {
		return s3err.GetEntityTooLargeErr(length, maxFormFile)
	} else if l.policy == nil {
		return nil
	}
	return l.policy.Evaluate(auth.PostPolicyEvalInput{Bucket: l.bucket, Key: l.signed["key"], ContentLength: length, Fields: l.signed})
}

func (l *limitedFile) Read(space []byte) (int, error) {
	n, err := l.form.Read(space)
	if l.length += int64(n); err == io.EOF || l.length > l.shortest {
		if refusal := l.check(l.length); refusal != nil {
			return 0, refusal
		}
	}
	return n, err
}
