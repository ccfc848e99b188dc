package server

import (
	"context"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3response"

	"shoal-s3/internal/store"
)

// fiberContext is the key under which a request's context has its fiber.Ctx.
type fiberContext struct{}

// formChecker holds browsers' forms to the rules for a PUT. versitygw asks the policy only about the bucket, not the key.
type formChecker struct {
	*store.Store
	rights auth.IAMService
}

func (f formChecker) PutObject(ctx context.Context, in s3response.PutObjectInput) (s3response.PutObjectOutput, error) {
	if err := f.check(ctx.Value(fiberContext{}).(fiber.Ctx), *in.Bucket, *in.Key); err != nil {
		return s3response.PutObjectOutput{}, err
	}
	return f.Store.PutObject(ctx, in)
}

func (f formChecker) check(c fiber.Ctx, bucket, key string) error {
	if c.Method() != fiber.MethodPost {
		return nil
	}
	for name, value := range utils.ContextKeyObjectPostResult.Get(c).(middlewares.PostObjectResult).Fields {
		if feature := unsupportedHeader(name, value); feature != "" {
			return store.NotImplemented(feature)
		}
	}
	if utils.ContextKeyPublicBucket.IsSet(c) {
		return auth.VerifyPublicAccess(c, f, auth.PutObjectAction, auth.PermissionWrite, bucket, key)
	}
	return auth.VerifyAccess(c, f, auth.AccessOptions{
		Acl: utils.ContextKeyParsedAcl.Get(c).(auth.ACL), AclPermission: auth.PermissionWrite, Iam: f.rights,
		Acc: utils.ContextKeyAccount.Get(c).(auth.Account), Bucket: bucket, Object: key, Actions: []auth.Action{auth.PutObjectAction},
	})
}
