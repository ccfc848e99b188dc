package store

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/versity/versitygw/backend/meta"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/apierr"
	"shoal-s3/internal/files"
	"shoal-s3/internal/lifecycle"
)

// A bucket's lifecycle XML is stored gzipped, so that a thousand rules fit into one extended attribute, and so that
// gzip's checksum reveals damage.
const (
	lifecycleSetting = "lifecycle"
	maxRulesBytes    = 4 << 20
	rulesLock        = locksDir + "/rules" // locked while any bucket's rules change, and while objects are expired
)

// bucketRules holds a bucket's lifecycle rules: parsed, gzipped (stored) and as XML (document). document is nil if the
// bucket has no rules.
type bucketRules struct {
	lifecycle.Rules
	stored, document []byte
}

func (s *Store) rulesOf(bucket string) (bucketRules, error) {
	stored, err := s.settings.read(bucket, lifecycleSetting)
	if err != nil || len(stored) == 0 {
		return bucketRules{}, err
	}
	rules, _ := s.rules.Get(bucket, files.Version{})
	if bytes.Equal(rules.stored, stored) {
		return rules, nil
	}
	rules = bucketRules{Rules: lifecycle.Rules{Day: s.day}, stored: stored}
	unpacked, err := gzip.NewReader(bytes.NewReader(stored))
	if err == nil {
		rules.document, err = io.ReadAll(io.LimitReader(unpacked, maxRulesBytes+1))
	}
	if err == nil {
		rules.Enabled, _, err = lifecycle.Parse(rules.document)
	}
	if err != nil {
		return bucketRules{}, fmt.Errorf("the lifecycle rules of the bucket %s are damaged, so put or delete them: %v", bucket, err)
	}
	s.rules.Put(bucket, files.Version{}, rules, 3*len(rules.document))
	return rules, nil
}

func withRules(use func() error) error {
	lock, err := files.OpenLocked(rulesLock, os.O_CREATE)
	if err != nil {
		return fmt.Errorf("cannot lock the lifecycle rules: %v", err)
	}
	defer lock.Close()
	return use()
}

// GetLifecycle returns the bucket's lifecycle configuration as XML, without the <?xml?> declaration.
func (s *Store) GetLifecycle(bucket string) (_ []byte, err error) {
	defer translate(&err)
	rules, err := s.rulesOf(bucket)
	if err == nil && rules.document == nil {
		err = apierr.New(http.StatusNotFound, "NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist")
	}
	return rules.document, err
}

// PutLifecycle replaces the bucket's lifecycle rules. Once it returns, no gateway deletes objects under the old rules.
// DeleteLifecycle gives the same guarantee.
func (s *Store) PutLifecycle(bucket string, document []byte) (err error) {
	defer translate(&err)
	const maxAttribute = 64 << 10
	if _, document, err = lifecycle.Parse(document); err != nil {
		return err
	}
	var stored bytes.Buffer
	packer := gzip.NewWriter(&stored)
	packer.Write(document)
	if packer.Close(); stored.Len() > maxAttribute || len(document) > maxRulesBytes {
		return apierr.BadRequest("InvalidRequest", "The lifecycle rules must fit into 64 KiB when compressed.")
	}
	return withRules(func() error { return s.settings.StoreAttribute(nil, bucket, "", lifecycleSetting, stored.Bytes()) })
}

func (s *Store) DeleteLifecycle(bucket string) (err error) {
	defer translate(&err)
	err = withRules(func() error { return s.settings.DeleteAttribute(bucket, "", lifecycleSetting) })
	if errors.Is(err, meta.ErrNoSuchKey) || errors.Is(err, unix.ENODATA) {
		return nil
	}
	return err
}

func httpDate(date time.Time) string { return date.UTC().Format(http.TimeFormat) }

// tellExpiry sets the x-amz-expiration response header if a lifecycle rule will expire the object. If o is nil, it
// looks the object up by name.
func (s *Store) tellExpiry(ctx context.Context, name string, o *object) {
	bucket, _, _ := strings.Cut(name, "/")
	rules, _ := s.rulesOf(bucket)
	if len(rules.Enabled) == 0 {
		return
	}
	if o == nil {
		if o, _ = statObject(name); o == nil {
			return
		}
	}
	if due := rules.expiry(name, o, &arrivals{}); due.Rule != nil {
		value := fmt.Sprintf(`expiry-date="%s", rule-id="%s"`, httpDate(due.Time), url.PathEscape(due.Rule.ID))
		request(ctx).Response.Header.Set("x-amz-expiration", value)
	}
}

func (r bucketRules) expiry(name string, o *object, dirs *arrivals) lifecycle.Due {
	_, key, _ := strings.Cut(name, "/")
	return r.Expiry(key, o.size(), o.tags, func() time.Time { return dirs.since(name, o.info) })
}

// tellAbort sets the x-amz-abort-date and x-amz-abort-rule-id response headers if a lifecycle rule will abort the
// upload.
func (s *Store) tellAbort(ctx context.Context, bucket, key string, u upload) {
	rules, _ := s.rulesOf(bucket)
	if len(rules.Enabled) == 0 {
		return
	}
	if due := rules.Abort(key, u.began()); due.Rule != nil {
		request(ctx).Response.Header.Set("x-amz-abort-date", httpDate(due.Time))
		request(ctx).Response.Header.Set("x-amz-abort-rule-id", due.Rule.ID)
	}
}
