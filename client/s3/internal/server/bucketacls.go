package server

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/controllers"
	"github.com/versity/versitygw/s3api/utils"

	"shoal-s3/internal/apierr"
)

// putBucketACL serves PutBucketAcl. It handles a request for a private ACL itself, so that this works even while the
// bucket has ACLs disabled, and passes other requests to versitygw.
func (r router) putBucketACL(c fiber.Ctx) (*controllers.Response, error) {
	old := bucketACL(c)
	acl, err := aclOfRequest(c)
	if err != nil || !slices.Contains(privateACLs, acl.canned) || !acl.namesOnly(old.Owner) {
		if err := r.spellGrants(c); err != nil {
			return emptyAnswer(0, err)
		}
		return r.stock.PutBucketAcl(c)
	}
	if slices.ContainsFunc(old.Grantees, func(grantee auth.Grantee) bool { return grantee.Access != old.Owner }) {
		old.Grantees = []auth.Grantee{{Permission: auth.PermissionFullControl, Access: old.Owner, Type: types.TypeCanonicalUser}}
		data, _ := json.Marshal(old)
		err = r.buckets.PutBucketAcl(c.RequestCtx(), c.Params("bucket"), data)
	}
	return emptyAnswer(http.StatusOK, err)
}

// checkNewBucket prepares the ACL headers of CreateBucket. It removes those that only ask for a private bucket in a way
// that versitygw would refuse.
func (r router) checkNewBucket(c fiber.Ctx) error {
	if !utils.ContextKeyAuthenticated.IsSet(c) {
		return c.Next()
	}
	acl, creator := aclOfHeaders(c), utils.ContextKeyAccount.Get(c).(auth.Account).Access
	if acl.canned != "private" && slices.Contains(privateACLs, acl.canned) && acl.namesOnly(creator) {
		for _, name := range append([]string{"x-amz-acl"}, grantHeaders...) {
			c.Request().Header.Del(name)
		}
	} else if err := r.spellGrants(c); err != nil {
		return r.fail(c, err)
	}
	return c.Next()
}

// spellGrants rewrites the x-amz-grant-* headers as lists of bare account names, and refuses unknown accounts.
// versitygw answers any other form with an internal error.
func (r router) spellGrants(c fiber.Ctx) error {
	for _, header := range grantHeaders {
		names := granteesOf(c.Get(header))
		if missing, err := r.rights.ResolveAccounts(names); err != nil {
			return err
		} else if len(missing) > 0 {
			return apierr.BadRequest("InvalidArgument", "%s names %q, which is not an account.", header, missing[0])
		} else if len(names) > 0 {
			c.Request().Header.Set(header, strings.Join(names, ","))
		}
	}
	return nil
}
