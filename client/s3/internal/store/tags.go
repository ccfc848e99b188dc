package store

import (
	"context"
	"net/url"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/versity/versitygw/s3err"
)

const maxTags, maxTagKey, maxTagValue = 10, 128, 256 // the lengths are in characters

var tagText = regexp.MustCompile(`^[\pL\pZ\pN_.:/=+@-]*$`)

// parseTags parses the x-amz-tagging header. It replaces versitygw's parser, which does not limit the number of tags,
// and checks their lengths before URL-decoding them.
func parseTags(header string) (map[string]string, error) {
	values, err := url.ParseQuery(strings.ReplaceAll(header, ";", "%3B"))
	malformed := s3err.GetInvalidArgumentErr(s3err.InvalidArgURLEncodedTagging, header)
	if err != nil {
		return nil, malformed
	}
	if len(values) > maxTags {
		return nil, s3err.GetAPIError(s3err.ErrObjectTaggingLimited)
	}
	tags := map[string]string{}
	for key, given := range values {
		switch tags[key] = given[0]; {
		case key == "" || len(given) > 1:
			return nil, malformed
		case utf8.RuneCountInString(key) > maxTagKey || !tagText.MatchString(key):
			return nil, s3err.GetInvalidTagErr(s3err.ErrInvalidTagKey, key, "")
		case utf8.RuneCountInString(given[0]) > maxTagValue || !tagText.MatchString(given[0]):
			return nil, s3err.GetInvalidTagErr(s3err.ErrInvalidTagValue, key, given[0])
		}
	}
	return tags, nil
}

func (*Store) GetObjectTagging(_ context.Context, bucket, key, version string) (_ map[string]string, err error) {
	defer translate(&err)
	o, err := openKey(bucket, key, version)
	if err != nil {
		return nil, err
	}
	defer o.file.Close()
	return o.tags, nil
}

func (s *Store) PutObjectTagging(_ context.Context, bucket, key, version string, tags map[string]string) (err error) {
	defer translate(&err)
	return s.withKey(bucket+"/"+key, func() error {
		o, err := openKey(bucket, key, version)
		if err != nil {
			return err
		}
		defer o.file.Close()
		o.tags = tags
		return o.write(o.file)
	})
}

func (s *Store) DeleteObjectTagging(ctx context.Context, bucket, key, version string) error {
	return s.PutObjectTagging(ctx, bucket, key, version, nil)
}
