package server

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"strings"

	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3err"
)

const maxFormFile = 5 << 30

// limitedFile reads a form's file, and enforces the length limits of the form's policy. Read fails as soon as the file
// is too long, or at the end if it is too short.
type limitedFile struct {
	form   *form
	policy *auth.POSTPolicy  // nil for an anonymous form
	signed map[string]string // the fields as they were sent
	bucket string

	length, shortest int64
}

// applyPolicy checks the conditions of a signed form's policy, except the file's length, which Read checks later.
func (l *limitedFile) applyPolicy() (err error) {
	if l.policy, err = auth.ParsePOSTPolicyBase64(lowerOperators(l.form.fields["policy"])); err != nil {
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

// lowerOperators lower-cases the operators in a base64 form policy, because versitygw accepts "starts-with" but not
// "Starts-With". A policy that needs no change, or is malformed, is returned as it is.
func lowerOperators(policy string) string {
	var document map[string]json.RawMessage
	var conditions []json.RawMessage
	text, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(policy), "="))
	if err != nil || json.Unmarshal(text, &document) != nil || json.Unmarshal(document["conditions"], &conditions) != nil {
		return policy
	}
	changed := false
	for i, condition := range conditions {
		var words []json.RawMessage
		var operator string
		if json.Unmarshal(condition, &words) != nil || len(words) == 0 || json.Unmarshal(words[0], &operator) != nil {
			continue
		}
		if lower := strings.ToLower(operator); lower != operator {
			words[0], _ = json.Marshal(lower)
			conditions[i], _ = json.Marshal(words)
			changed = true
		}
	}
	if !changed {
		return policy
	}
	document["conditions"], _ = json.Marshal(conditions)
	text, _ = json.Marshal(document)
	return base64.StdEncoding.EncodeToString(text)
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
