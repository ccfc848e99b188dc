package server

import (
	"cmp"
	"mime"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/encoding/httpbinding"
	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/metrics"
	"github.com/versity/versitygw/s3api/controllers"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"shoal-s3/internal/apierr"
)

// addForms serves PostObject, by which browsers upload files.
func (r router) addForms() {
	post := controllers.ProcessHandlers(r.postObject, metrics.ActionPostObject, services, middlewares.BucketObjectNameValidator(), r.allowOrigin)
	r.app.Post(bucketPath, func(c fiber.Ctx) error {
		if !isFormUpload(c) {
			return c.Next()
		}
		return post(c)
	})
}

func (r router) postObject(c fiber.Ctx) (*controllers.Response, error) {
	failed := &controllers.Response{}
	f, err := readForm(c)
	if err != nil {
		return failed, err
	}
	bucket, _ := target(c)
	file := &limitedFile{form: f, bucket: bucket}
	if err := r.admitForm(c, file); err != nil {
		return failed, err
	}
	in, err := putOf(file)
	if err != nil {
		return failed, err
	}
	out, err := r.buckets.PutObject(c.RequestCtx(), in)
	if err != nil {
		return failed, err
	}
	return formAnswer(c, file, out), nil
}

// admitForm checks a form upload against the form's own policy, and against the access rules for a PUT of the same key.
func (r router) admitForm(c fiber.Ctx, file *limitedFile) error {
	bucket, fields := file.bucket, file.form.fields
	if fields["key"] == "" {
		return s3err.PostAuth.MissingField("key")
	} else if named, found := fields["bucket"]; found && named != bucket {
		return apierr.BadRequest("InvalidArgument", "The form names the bucket %q, but was sent to %q.", named, bucket)
	}
	signed, err := r.authenticateForm(c, fields)
	if signed && err == nil {
		err = file.applyPolicy()
	}
	if err != nil {
		return err
	}
	if err := cmp.Or(fieldsToHeaders(c, fields), middlewares.ParseAcl(r.buckets)(c)); err != nil {
		return err
	}
	actions := []auth.Action{auth.PutObjectAction}
	if fields["tagging"]+fields["x-amz-tagging"] != "" {
		actions = append(actions, auth.PutObjectTaggingAction)
	}
	for _, action := range actions {
		if signed {
			err = auth.VerifyAccess(c, r.buckets, auth.AccessOptions{
				Acl: bucketACL(c), AclPermission: auth.PermissionWrite, Iam: r.rights, Bucket: bucket, Object: fields["key"],
				Acc: utils.ContextKeyAccount.Get(c).(auth.Account), Actions: []auth.Action{action},
			})
		} else {
			err = auth.VerifyPublicAccess(c, r.buckets, action, auth.PermissionWrite, bucket, fields["key"])
		}
		if err != nil {
			return err
		}
	}
	return cmp.Or(checkHeaders(c), aclOfHeaders(c).checkForObject(c, r.buckets, bucketACL(c).Owner, bucket, fields["key"]))
}

// fieldsToHeaders copies the form fields that stand for headers into the request's headers, so that code written for
// PUT also serves forms. It first deletes the request's own X-Amz-* headers, since a form's signature does not cover
// them.
func fieldsToHeaders(c fiber.Ctx, fields map[string]string) error {
	header := &c.Request().Header
	var names []string
	for name := range c.GetReqHeaders() {
		if strings.HasPrefix(name, "X-Amz-") {
			names = append(names, strings.Clone(name))
		}
	}
	for _, name := range names {
		header.Del(name)
	}
	for name, value := range fields {
		if name == "acl" {
			name = "x-amz-acl"
		} else if strings.HasPrefix(name, metadataPrefix) && strings.ContainsAny(value, "\r\n") { // from a <textarea>
			value = mime.BEncoding.Encode("UTF-8", value)
			fields[name] = value
		}
		if !isObjectHeader(name) {
			continue
		} else if err := checkHeaderSyntax(name, value); err != nil {
			return err
		}
		header.Set(name, value)
	}
	return nil
}

func putOf(file *limitedFile) (in s3response.PutObjectInput, err error) {
	fields := file.form.fields
	field := func(name string) *string { return aws.String(fields[name]) }
	in = s3response.PutObjectInput{
		Bucket: &file.bucket, Key: field("key"), Body: file, ContentLength: aws.Int64(maxFormFile),
		ContentType:     aws.String(cmp.Or(fields["content-type"], "binary/octet-stream")),
		ContentEncoding: field("content-encoding"), ContentDisposition: field("content-disposition"),
		ContentLanguage: field("content-language"), CacheControl: field("cache-control"), Expires: field("expires"),
		WebsiteRedirectLocation: field("x-amz-website-redirect-location"), Tagging: field("x-amz-tagging"),
	}
	if document := fields["tagging"]; document != "" {
		if *in.Tagging, err = utils.ConvertTaggingXMLToQueryString([]byte(document)); err != nil {
			return in, err
		}
	}
	if in.Metadata, err = utils.ExtractMetadataFromFields(fields); err != nil {
		return in, err
	}
	if sum := fields["content-md5"]; sum != "" {
		if in.Body, err = utils.NewHashReader(file, sum, utils.HashTypeContentMD5); err != nil {
			return in, err
		}
	}
	sums, err := utils.ParseCalculatedChecksumFields(fields)
	for algorithm, sum := range sums {
		reflect.ValueOf(&in).Elem().FieldByName("Checksum" + strings.ToUpper(string(algorithm))).Set(reflect.ValueOf(&sum))
	}
	return in, cmp.Or(err, utils.ValidateWebsiteRedirectLocation(*in.WebsiteRedirectLocation))
}

func formAnswer(c fiber.Ctx, file *limitedFile, out s3response.PutObjectOutput) *controllers.Response {
	fields := file.form.fields
	// The path as sent, which lacks the bucket if that is in the host name.
	sentTo, _, _ := strings.Cut(c.OriginalURL(), "?")
	location := c.BaseURL() + strings.TrimRight(sentTo, "/") + "/" + httpbinding.EscapePath(fields["key"], true)
	answer := &controllers.Response{
		Headers:  map[string]*string{"ETag": &out.ETag, "Location": &location, "x-amz-checksum-type": aws.String(string(out.ChecksumType))},
		MetaOpts: &controllers.MetaOptions{ContentLength: file.length, Status: http.StatusNoContent},
	}
	for _, algorithm := range types.ChecksumAlgorithm("").Values() {
		if sum := reflect.ValueOf(out).FieldByName("Checksum" + string(algorithm)); sum.IsValid() {
			answer.Headers["x-amz-checksum-"+strings.ToLower(string(algorithm))] = sum.Interface().(*string)
		}
	}
	if next, err := url.Parse(cmp.Or(fields["success_action_redirect"], fields["redirect"])); err == nil && next.String() != "" {
		if next.RawQuery != "" {
			next.RawQuery += "&"
		}
		escape := func(text string) string { return httpbinding.EscapePath(text, true) }
		next.RawQuery += "bucket=" + file.bucket + "&key=" + escape(fields["key"]) + "&etag=" + escape(out.ETag)
		location, answer.MetaOpts.Status = next.String(), http.StatusSeeOther
	} else if status := fields["success_action_status"]; status == "200" {
		answer.MetaOpts.Status = http.StatusOK
	} else if status == "201" {
		answer.MetaOpts.Status = http.StatusCreated
		answer.Data = &s3response.PostResponse{Bucket: file.bucket, Key: fields["key"], ETag: out.ETag, Location: location}
	}
	return answer
}
