package server

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/mail"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/smithy-go/encoding/httpbinding"
	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"shoal-s3/internal/apierr"
	"shoal-s3/internal/store"
)

// Signature version 2 covers only the query parameters listed here. Every parameter that selects an operation must be
// listed, or a URL signed for one operation could be used for another.
var (
	subresources = strings.Fields(`accelerate acl analytics cors delete inventory lifecycle location logging metrics
		notification object-lock partNumber policy replication requestPayment response-cache-control
		response-content-disposition response-content-encoding response-content-language response-content-type
		response-expires restore select select-type tagging torrent uploadId uploads versionId versioning versions website`)
	// Clients that predate these operations leave these parameters out of the signature.
	laterSubresources = strings.Fields(`attributes encryption intelligent-tiering legal-hold ownershipControls policyStatus
		publicAccessBlock retention`)
)

func (r router) verifyHeaderV2(c fiber.Ctx) error {
	header := c.Get(fiber.HeaderAuthorization)
	name, signature, found := strings.Cut(strings.TrimPrefix(header, "AWS "), ":")
	if !found {
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgAuthHeader, header)
	}
	date, amzDate := c.Get(fiber.HeaderDate), c.Get("X-Amz-Date")
	when, err := mail.ParseDate(cmp.Or(amzDate, date))
	if err != nil {
		return s3err.GetAPIError(s3err.ErrMissingDateHeader)
	}
	if err := utils.ValidateDate(when); err != nil {
		return err
	}
	if amzDate != "" {
		date = ""
	}
	texts := stringsToSign(c, date, slices.Concat(subresources, laterSubresources))
	if c.Method() == fiber.MethodGet {
		texts = append(texts, stringsToSign(c, date, subresources)...)
	}
	if err := r.checkV2(c, name, signature, texts...); err != nil {
		return err
	}
	return checkBodyV2(c)
}

func (r router) verifyLinkV2(c fiber.Ctx) error {
	name, signature, expires := c.Query("AWSAccessKeyId"), c.Query("Signature"), c.Query("Expires")
	if name == "" || signature == "" || expires == "" {
		return apierr.New(http.StatusForbidden, "AccessDenied",
			"Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters")
	}
	if end, err := strconv.ParseInt(expires, 10, 64); err != nil {
		return apierr.New(http.StatusForbidden, "AccessDenied", "Invalid date (should be seconds since epoch): %s", expires)
	} else if end < time.Now().Unix() {
		return s3err.GetAPIError(s3err.ErrExpiredPresignRequest)
	}
	if err := liftSignedHeaders(c); err != nil {
		return err
	}
	if err := r.checkV2(c, name, signature, stringsToSign(c, expires, slices.Concat(subresources, laterSubresources))...); err != nil {
		return err
	}
	return checkBodyV2(c)
}

// liftSignedHeaders moves the query parameters that version 2 signs as headers from a presigned URL into the headers.
// If the client also sent such a header, that value is kept, and must match the signature.
func liftSignedHeaders(c fiber.Ctx) error {
	query := c.RequestCtx().QueryArgs()
	var lifted []string
	// Check each header's syntax, or a value with a line break could be signed as two headers.
	for parameter, value := range query.All() {
		name := strings.ToLower(string(parameter))
		if !strings.HasPrefix(name, "x-amz-") && name != "content-type" && name != "content-md5" {
			continue
		} else if err := checkHeaderSyntax(name, string(value)); err != nil {
			return err
		} else if c.Get(name) == "" {
			c.Request().Header.SetBytesV(name, value)
		}
		lifted = append(lifted, string(parameter))
	}
	for _, name := range lifted {
		query.Del(name)
	}
	return nil
}

// checkV2 verifies that signature is the named account's version 2 signature of one of texts, and then sets the
// request's account.
func (r router) checkV2(c fiber.Ctx, name, signature string, texts ...string) error {
	account, err := r.rights.GetUserAccount(name)
	if errors.Is(err, auth.ErrNoSuchUser) {
		return s3err.GetInvalidAccessKeyIdErr(name)
	} else if err != nil {
		return err
	} else if c.Get("X-Amz-Security-Token") != "" {
		return s3err.GetAPIError(s3err.ErrInvalidToken)
	}
	for _, text := range texts {
		mac := hmac.New(sha1.New, []byte(account.Secret))
		mac.Write([]byte(text))
		if hmac.Equal([]byte(signature), base64.StdEncoding.AppendEncode(nil, mac.Sum(nil))) {
			utils.ContextKeyAccount.Set(c, account)
			return nil
		}
	}
	return s3err.GetSignatureDoesNotMatchErr(name, texts[0], signature, utils.HexBytes(texts[0]), "", "")
}

// stringsToSign returns the texts that a version 2 client may have signed: one for each way to write the request's
// path.
func stringsToSign(c fiber.Ctx, date string, signedParameters []string) (texts []string) {
	lines := []string{c.Method(), c.Get("Content-Md5"), c.Get(fiber.HeaderContentType), date}
	headers := map[string][]string{}
	for name, value := range c.Request().Header.All() {
		if name := strings.ToLower(string(name)); strings.HasPrefix(name, "x-amz-") {
			headers[name] = append(headers[name], strings.TrimSpace(string(value)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		lines = append(lines, name+":"+strings.Join(headers[name], ","))
	}
	query, separator := "", "?"
	for _, name := range slices.Sorted(slices.Values(signedParameters)) {
		for _, value := range c.RequestCtx().QueryArgs().PeekMulti(name) {
			if query, separator = query+separator+name, "&"; len(value) > 0 {
				query += "=" + string(value)
			}
		}
	}
	for _, path := range spellings(c) {
		texts = append(texts, strings.Join(lines, "\n")+"\n"+path+query)
	}
	return texts
}

// spellings returns the forms of the path that the client may have signed. All decode to the bucket and key that the
// request is routed to.
func spellings(c fiber.Ctx) []string {
	bucket, key := target(c)
	if bucket != "" && key == "" {
		bucket = httpbinding.EscapePath(bucket, true)
		return []string{"/" + bucket + "/", "/" + bucket}
	}
	// First try the path escaped anew, since browsers and proxies may have changed the escapes that were signed.
	paths := []string{httpbinding.EscapePath(c.Path(), false)}
	sent, _, _ := strings.Cut(c.OriginalURL(), "?")
	for _, path := range []string{sent, "/" + bucket + sent} { // the bucket may have come from the host name
		if decoded, err := url.PathUnescape(path); err == nil && decoded == c.Path() {
			paths = append(paths, path)
		}
	}
	return paths
}

// checkBodyV2 checks the length and hash of a version 2 request's body, as versitygw does for signature version 4.
func checkBodyV2(c fiber.Ctx) error {
	const maxLength = 5 << 30
	hash, length := c.Get(contentHash), int64(c.Request().Header.ContentLength())
	switch {
	case utils.IsStreamingPayload(hash) || strings.Contains(c.Get(fiber.HeaderContentEncoding), "aws-chunked"):
		return store.NotImplemented("aws-chunked bodies with signature version 2")
	case carriesObject(c) && c.Get(fiber.HeaderContentLength) == "":
		return s3err.GetAPIError(s3err.ErrMissingContentLength)
	case length > maxLength:
		return s3err.GetEntityTooLargeErr(length, maxLength)
	case hash == "" || utils.IsUnsignedPaylod(hash):
		return nil
	}
	if err := limitSignedDocument(c); err != nil {
		return err
	}
	stream, found := utils.ContextKeyBodyReader.Get(c).(io.Reader)
	if !found || !carriesObject(c) {
		stream = bytes.NewReader(c.BodyRaw())
	}
	checked, err := utils.NewHashReader(stream, hash, utils.HashTypeSha256Hex)
	if err == nil && carriesObject(c) {
		utils.ContextKeyBodyReader.Set(c, checked)
	} else if err == nil {
		_, err = io.Copy(io.Discard, checked)
	}
	return err
}
