package server

import (
	"errors"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

// The parameters by which versitygw knows a presigned link.
var linkParameters = []string{
	"AWSAccessKeyId", "Expires", "Signature",
	"X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Date", "X-Amz-Expires", "X-Amz-Signature", "X-Amz-SignedHeaders",
}

// authenticate checks all signatures but those of forms. versitygw's routes would take only version 4, for one region.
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
		if utils.IsUnsignedPaylod(c.Get(contentHash)) { // versitygw would compare it with the body's hash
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
	// versitygw reads a body that is not streamed in full. So one that may be too long first passes for streamed: that
	// checks the signature and reads nothing.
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

// requireIdentity keeps a route closed if neither a signature nor a public bucket has let the request in.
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

// carriesObject must be true only for PutObject and UploadPart, whose bodies are checked as they are stored. Any other
// route reads its body past those checks.
func carriesObject(c fiber.Ctx) bool {
	_, key := target(c)
	return c.Method() == fiber.MethodPut && key != "" && c.Get("X-Amz-Copy-Source") == "" &&
		!hasParameter(c, "acl", "legal-hold", "retention", "tagging")
}
