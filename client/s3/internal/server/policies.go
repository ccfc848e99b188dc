package server

import (
	"fmt"
	"net/http"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/controllers"

	"shoal-s3/internal/policy"
)

func (r router) addPolicies() {
	r.add(operation{http.MethodPut, bucketPath, "policy", "PutBucketPolicy", auth.PutBucketPolicyAction, auth.PermissionWriteAcp}, r.putPolicy)
	r.add(operation{http.MethodGet, bucketPath, "policy", "GetBucketPolicy", auth.GetBucketPolicyAction, auth.PermissionRead}, r.getPolicy)
	r.add(operation{http.MethodGet, bucketPath, "policyStatus", "GetBucketPolicyStatus", auth.GetBucketPolicyStatusAction, auth.PermissionRead}, r.getPolicyStatus)
}

func (r router) putPolicy(c fiber.Ctx) (*controllers.Response, error) {
	stored, err := policy.Translate(c.BodyRaw(), c.Params("bucket"), r.rights)
	if err == nil {
		err = r.buckets.PutBucketPolicy(c.RequestCtx(), c.Params("bucket"), stored)
	}
	return emptyAnswer(http.StatusNoContent, err)
}

func (r router) getPolicy(c fiber.Ctx) (*controllers.Response, error) {
	stored, err := r.buckets.GetBucketPolicy(c.RequestCtx(), c.Params("bucket"))
	c.Response().Header.SetContentType(fiber.MIMEApplicationJSON)
	return &controllers.Response{Data: policy.AsPut(stored)}, err
}

func (r router) getPolicyStatus(c fiber.Ctx) (*controllers.Response, error) {
	stored, err := r.buckets.GetBucketPolicy(c.RequestCtx(), c.Params("bucket"))
	if err != nil {
		return emptyAnswer(0, err)
	}
	return xmlAnswer(c, fmt.Sprintf(`<PolicyStatus xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><IsPublic>%t</IsPublic></PolicyStatus>`, policy.IsPublic(stored)))
}
