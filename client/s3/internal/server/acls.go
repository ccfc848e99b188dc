package server

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"html"
	"net/http"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/controllers"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3err"

	"shoal-s3/internal/store"
)

// Objects have no ACLs of their own, and belong to their bucket's owner. So a request for an ACL that grants access
// only to that owner succeeds without storing anything. An ACL that would widen access is refused.

var (
	privateACLs  = []string{"", "private", "bucket-owner-full-control", "bucket-owner-read"}
	grantHeaders = []string{"x-amz-grant-full-control", "x-amz-grant-read", "x-amz-grant-read-acp", "x-amz-grant-write", "x-amz-grant-write-acp"}
	errObjectACL = store.NotImplemented("ACLs that share an object: use a bucket policy")
)

func (r router) addACLs() {
	r.add(operation{http.MethodPut, bucketPath, "acl", "PutBucketAcl", auth.PutBucketAclAction, auth.PermissionWriteAcp}, r.putBucketACL)
	r.add(operation{http.MethodGet, objectPath, "acl", "GetObjectAcl", auth.GetObjectAclAction, auth.PermissionReadAcp}, r.getObjectACL)
	r.add(operation{http.MethodPut, objectPath, "acl", "PutObjectAcl", auth.PutObjectAclAction, auth.PermissionWriteAcp}, r.putObjectACL)
	r.app.Put(bucketPath, r.checkNewBucket)
	r.app.Add([]string{http.MethodPut, http.MethodPost}, objectPath, r.checkNewObject)
}

// wantedACL is the ACL that a request asks for in its headers, form fields or body.
type wantedACL struct {
	canned string
	named  []string // the grantees: account IDs, email addresses and group URIs
}

func aclOfHeaders(c fiber.Ctx) (acl wantedACL) {
	acl.canned = c.Get("x-amz-acl")
	for _, name := range grantHeaders {
		acl.named = append(acl.named, granteesOf(c.Get(name))...)
	}
	return acl
}

func granteesOf(header string) (names []string) {
	for grantee := range strings.SplitSeq(header, ",") {
		if grantee = strings.TrimSpace(grantee); grantee != "" {
			names = append(names, strings.Trim(strings.TrimPrefix(grantee, "id="), `"`))
		}
	}
	return names
}

// aclOfRequest returns the ACL in the headers and XML body of a PUT ?acl request.
func aclOfRequest(c fiber.Ctx) (wantedACL, error) {
	acl := aclOfHeaders(c)
	if len(c.BodyRaw()) == 0 {
		if acl.canned == "" && acl.named == nil {
			return acl, s3err.GetAPIError(s3err.ErrMissingSecurityHeader)
		}
		return acl, nil
	}
	var document struct {
		XMLName  xml.Name                                 `xml:"AccessControlPolicy"`
		Owner    string                                   `xml:"Owner>ID"`
		Grantees []struct{ ID, URI, EmailAddress string } `xml:"AccessControlList>Grant>Grantee"`
	}
	if xml.Unmarshal(c.BodyRaw(), &document) != nil {
		return acl, s3err.GetAPIError(s3err.ErrMalformedACL)
	}
	if document.Owner != "" {
		acl.named = append(acl.named, document.Owner)
	}
	for _, grantee := range document.Grantees {
		acl.named = append(acl.named, grantee.ID+grantee.URI+grantee.EmailAddress)
	}
	return acl, nil
}

func (acl wantedACL) namesOnly(owner string) bool {
	return !slices.ContainsFunc(acl.named, func(name string) bool { return name != owner })
}

// checkForObject returns an error unless the ACL describes the access that the object already has. It accepts private
// ACLs, and public-read if everybody may read the object anyway.
func (acl wantedACL) checkForObject(c fiber.Ctx, buckets backend.Backend, owner, bucket, key string) error {
	inForce := slices.Contains(privateACLs, acl.canned) ||
		acl.canned == "public-read" && auth.VerifyPublicAccess(c, buckets, auth.GetObjectAction, auth.PermissionRead, bucket, key) == nil
	if !inForce || !acl.namesOnly(owner) {
		return errObjectACL
	}
	return nil
}

// checkNewObject refuses an upload or copy whose ACL headers would share the object. versitygw would ignore those
// headers.
func (r router) checkNewObject(c fiber.Ctx) error {
	bucket, key := target(c)
	acl := aclOfHeaders(c)
	if key == "" || acl.named == nil && slices.Contains(privateACLs, acl.canned) {
		return c.Next()
	}
	if err := middlewares.ParseAcl(r.buckets)(c); err != nil {
		return r.fail(c, err)
	}
	if err := acl.checkForObject(c, r.buckets, bucketACL(c).Owner, bucket, key); err != nil {
		return r.fail(c, err)
	}
	return c.Next()
}

func (r router) findObject(c fiber.Ctx) error {
	bucket, key := target(c)
	_, err := r.buckets.GetObjectTagging(c.RequestCtx(), bucket, key, c.Query("versionId"))
	return err
}

func (r router) getObjectACL(c fiber.Ctx) (*controllers.Response, error) {
	if err := r.findObject(c); err != nil {
		return emptyAnswer(0, err)
	}
	owner := fmt.Sprintf("<ID>%s</ID><DisplayName>%[1]s</DisplayName>", html.EscapeString(bucketACL(c).Owner))
	return xmlAnswer(c, `<AccessControlPolicy xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Owner>`+owner+`</Owner><AccessControlList>`+
		`<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser">`+owner+`</Grantee>`+
		`<Permission>FULL_CONTROL</Permission></Grant></AccessControlList></AccessControlPolicy>`)
}

func (r router) putObjectACL(c fiber.Ctx) (*controllers.Response, error) {
	bucket, key := target(c)
	acl, err := aclOfRequest(c)
	return emptyAnswer(http.StatusOK, cmp.Or(err, acl.checkForObject(c, r.buckets, bucketACL(c).Owner, bucket, key), r.findObject(c)))
}
