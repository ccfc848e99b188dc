package server

import (
	"errors"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

// The query parameters by which versitygw recognizes a presigned URL.
var linkParameters = []string{
	"AWSAccessKeyId", "Expires", "Signature",
	"X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Date", "X-Amz-Expires", "X-Amz-Signature", "X-Amz-SignedHeaders",
}

// authenticate verifies the signature of a request, except for OPTIONS and browser form uploads. It replaces the check
// in versitygw's routes, which accepts only signature version 4, and only for one region.
func (r router) authenticate(c fiber.Ctx) error {
	if c.Method() == fiber.MethodOptions || isFormUpload(c) {
		return c.Next()
	}
	if err := r.verify(c); err != nil {
		return r.fail(c, err)
	}
	for _, name := range linkParameters {
		c.RequestCtx().QueryArgs().Del(name)
	}
	return c.Next()
}

func (r router) verify(c fiber.Ctx) (err error) {
	switch header := c.Get(fiber.HeaderAuthorization); {
	case c.Query("X-Amz-Algorithm")+c.Query("X-Amz-Credential")+c.Query("X-Amz-Signature") != "":
		if utils.IsPresignedURLAuthV2(c) {
			return s3err.GetAPIError(s3err.ErrUnsupportedAuthorizationMechanism)
		}
		const anyRegion = ""
		err = middlewares.VerifyPresignedV4Signature(r.root, r.rights, anyRegion, carriesObject(c))(c)
	case strings.HasPrefix(header, "AWS "):
		err = r.verifyHeaderV2(c)
	case header != "":
		err = r.verifyHeaderV4(c)
	case hasParameter(c, "AWSAccessKeyId", "Signature"):
		err = r.verifyLinkV2(c)
	default:
		// The request is anonymous. Drop the placeholder UNSIGNED-PAYLOAD, or versitygw would compare it with the
		// body's hash.
		if utils.IsUnsignedPaylod(c.Get(contentHash)) {
			c.Request().Header.Del(contentHash)
		}
		return nil
	}
	if err == nil {
		utils.ContextKeyAuthenticated.Set(c, true)
	}
	return err
}

func (r router) verifyHeaderV4(c fiber.Ctx) error {
	signed, _ := utils.ParseAuthorization(c.Get(fiber.HeaderAuthorization)) // verify reports any error
	needsHash := c.Method() != fiber.MethodHead && !(c.Method() == fiber.MethodGet && hasParameter(c, "acl"))
	verify := func(streamed bool) error {
		return middlewares.VerifyV4Signature(r.root, r.rights, signed.Region, streamed, needsHash, false)(c)
	}
	// Unless it is told that a body is streamed, versitygw reads all of it into memory. So if the body may be too long,
	// first verify as if it were streamed, which checks the signature and reads nothing, and then limit the length.
	if length := c.Request().Header.ContentLength(); !carriesObject(c) && (length == chunked || length > maxDocument) {
		if err := verify(true); err != nil && !errors.Is(err, s3err.GetAPIError(s3err.ErrMissingContentLength)) {
			return err
		}
		if err := limitSignedDocument(c); err != nil {
			return err
		}
	}
	return verify(carriesObject(c))
}

const contentHash = "X-Amz-Content-Sha256"

// requireIdentity denies a request unless it has a valid signature or was admitted by a bucket's public access.
func requireIdentity(c fiber.Ctx) error {
	if !utils.ContextKeyAuthenticated.IsSet(c) && !utils.ContextKeyPublicBucket.IsSet(c) {
		return s3err.GetAPIError(s3err.ErrAccessDenied)
	}
	return nil
}

func isFormUpload(c fiber.Ctx) bool {
	_, key := target(c)
	return c.Method() == fiber.MethodPost && key == "" && !hasParameter(c, "delete")
}

// carriesObject reports whether the request's body is object data. It must be true only for PutObject and UploadPart,
// whose bodies are verified while they are stored. Any other route would read its body without that verification.
func carriesObject(c fiber.Ctx) bool {
	_, key := target(c)
	return c.Method() == fiber.MethodPut && key != "" && c.Get("X-Amz-Copy-Source") == "" &&
		!hasParameter(c, "acl", "legal-hold", "retention", "tagging")
}
