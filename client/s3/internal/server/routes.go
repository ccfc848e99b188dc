package server

import (
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/controllers"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"

	"shoal-s3/internal/store"
)

// router holds the gateway's own handlers, which run between versitygw's middleware and its routes, and get the decoded
// path. Handlers that run after authenticate may rewrite a request, since its signature is not checked again.
type router struct {
	app     *fiber.App
	stock   controllers.S3ApiController
	buckets *store.Store
	rights  auth.IAMService
	root    middlewares.RootUserConfig
	region  string
}

const bucketPath, objectPath = "/:bucket", "/:bucket/*"

var services = &controllers.Services{MetricsManager: outcomes{}}

// install adds the router's handlers to the app. It must be called before the first request.
func (r router) install() {
	var stock []int
	for _, routes := range r.app.Stack() {
		stock = append(stock, len(routes))
	}
	r.app.Use(r.authenticate, r.clarify, r.correct)
	r.addForms()
	r.addSettings()
	r.addACLs()
	r.addPolicies()
	r.addLifecycle()
	// Move the handlers added above to between versitygw's last middleware and its routes. Its options can add handlers
	// only before that middleware, which resets the request's account.
	for method, routes := range r.app.Stack() {
		at := slices.IndexFunc(routes, func(route *fiber.Route) bool { return route.Path == "/" }) // Server.handle
		at += slices.IndexFunc(routes[at:], func(route *fiber.Route) bool { return route.Path == "/*" }) + 1
		copy(routes[at:], slices.Concat(routes[stock[method]:], routes[at:stock[method]]))
	}
}

// operation describes an S3 operation that the gateway serves itself, instead of versitygw.
type operation struct {
	method, path, parameter string
	name                    string // in metrics
	action                  auth.Action
	permission              auth.Permission // what a bucket's ACL must grant if there is no policy
}

// add registers answer as the handler of an operation. Only requests that are authorized for that operation reach
// answer.
func (r router) add(o operation, answer controllers.Controller) {
	authorize := func(c fiber.Ctx) error {
		bucket, key := target(c)
		return auth.VerifyAccess(c, r.buckets, auth.AccessOptions{
			Acl: bucketACL(c), AclPermission: o.permission, Iam: r.rights, IsPublicRequest: utils.ContextKeyPublicBucket.IsSet(c),
			Acc: utils.ContextKeyAccount.Get(c).(auth.Account), Bucket: bucket, Object: key, Actions: []auth.Action{o.action},
		})
	}
	handler := controllers.ProcessHandlers(answer, "s3_"+o.name, services,
		middlewares.BucketObjectNameValidator(),
		r.allowOrigin,
		middlewares.AuthorizePublicBucketAccess(r.buckets, "s3_"+o.name, o.action, o.permission, r.region, false),
		requireIdentity,
		middlewares.VerifyChecksums(false, false, false),
		middlewares.ParseAcl(r.buckets),
		authorize)
	r.app.Add([]string{o.method}, o.path, func(c fiber.Ctx) error {
		// objectPath also matches an empty key, so check here whether the request is for a bucket or an object.
		if _, key := target(c); !hasParameter(c, o.parameter) || (key == "") != (o.path == bucketPath) {
			return c.Next()
		}
		return handler(c)
	})
}

// allowOrigin adds the response headers that the bucket's CORS rules call for.
func (r router) allowOrigin(c fiber.Ctx) error {
	bucket, _ := target(c)
	return middlewares.ApplyBucketCORS(r.buckets, func(fiber.Ctx) (string, error) { return bucket, nil }, "")(c)
}

// fail sends the S3 error response for err from a middleware, before the request has reached its route.
func (r router) fail(c fiber.Ctx, err error) error {
	r.allowOrigin(c) // so that a web page can read the error
	return controllers.ProcessController(c, r.stock.HandleErrorRoute(err), "", services)
}

// target returns the bucket and key in the request's path. The key is empty if the request is for a bucket, or if the
// key consists only of slashes.
func target(c fiber.Ctx) (bucket, key string) {
	bucket, key, _ = strings.Cut(strings.TrimPrefix(c.Path(), "/"), "/")
	if strings.Trim(key, "/") == "" {
		key = ""
	}
	return bucket, key
}

func hasParameter(c fiber.Ctx, names ...string) bool {
	return slices.ContainsFunc(names, c.RequestCtx().QueryArgs().Has)
}

func bucketACL(c fiber.Ctx) auth.ACL { return utils.ContextKeyParsedAcl.Get(c).(auth.ACL) }

func xmlAnswer(c fiber.Ctx, document string) (*controllers.Response, error) {
	c.Response().Header.SetContentType(fiber.MIMEApplicationXML)
	return &controllers.Response{Data: []byte(`<?xml version="1.0" encoding="UTF-8"?>` + "\n" + document)}, nil
}

func emptyAnswer(status int, err error) (*controllers.Response, error) {
	return &controllers.Response{MetaOpts: &controllers.MetaOptions{Status: status}}, err
}
