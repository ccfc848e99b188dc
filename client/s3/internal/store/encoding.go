package store

import (
	"context"
	"net/url"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3response"

	"shoal-s3/internal/apierr"
)

// chooseEncoding reads the request's encoding-type. XML can't hold every character of a key, so most clients ask for
// listings with URL-encoded keys.
func (p *page) chooseEncoding(ctx context.Context) error {
	switch wanted := string(request(ctx).QueryArgs().Peek("encoding-type")); {
	case strings.EqualFold(wanted, string(types.EncodingTypeUrl)):
		p.encoding = types.EncodingTypeUrl
	case wanted != "":
		return apierr.BadRequest("InvalidArgument", "The only encoding-type is url.")
	}
	return nil
}

func (p *page) encode(key string) string {
	if p.encoding == types.EncodingTypeUrl {
		return spelling.Replace(url.QueryEscape(key))
	}
	return key
}

// encodeSparingly URL-encodes the Prefix in a ListObjects response, which some SDKs decode and boto3 does not. To suit
// both, it escapes only the characters that decoding would change or that XML can't hold.
func (p *page) encodeSparingly(key string) string {
	if p.encoding == types.EncodingTypeUrl {
		return mustEscape.ReplaceAllStringFunc(key, url.QueryEscape)
	}
	return key
}

var (
	spelling   = strings.NewReplacer("+", "%20", "%2F", "/")
	mustEscape = regexp.MustCompile(`[%+\x00-\x08\x0b\x0c\x0e-\x1f\x{fffe}\x{ffff}]`)
)

func (p *page) encodeUploads(out *s3response.ListMultipartUploadsResult) {
	out.EncodingType = string(p.encoding)
	for _, key := range []*string{&out.Prefix, &out.Delimiter, &out.KeyMarker, &out.NextKeyMarker} {
		*key = p.encode(*key)
	}
	for i, one := range out.Uploads {
		out.Uploads[i].Key = p.encode(one.Key)
	}
	for i, one := range out.CommonPrefixes {
		out.CommonPrefixes[i].Prefix = p.encode(one.Prefix)
	}
}
