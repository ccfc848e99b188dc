package server

import (
	"crypto/hmac"
	"errors"
	"slices"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

var (
	formSignatureV2 = []string{"awsaccesskeyid", "signature", "policy"}
	formSignatureV4 = []string{"x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature", "policy"}
)

// authenticateForm verifies the signature of a form's policy, and sets the request's account to the signer. It checks
// no date: the policy's own expiration limits how long a form is valid.
func (r router) authenticateForm(c fiber.Ctx, fields map[string]string) (signed bool, err error) {
	has := func(name string) bool { _, found := fields[name]; return found }
	needed, verify := formSignatureV4, r.verifyFormV4
	if !has("x-amz-signature") && (has("awsaccesskeyid") || has("signature")) {
		needed, verify = formSignatureV2, r.verifyFormV2
	}
	if !slices.ContainsFunc(needed, has) {
		return false, nil
	}
	for _, name := range needed {
		if !has(name) {
			return false, s3err.PostAuth.MissingField(name)
		}
	}
	if err := verify(c, fields); err != nil {
		return false, err
	}
	utils.ContextKeyAuthenticated.Set(c, true)
	return true, nil
}

func (r router) verifyFormV2(c fiber.Ctx, fields map[string]string) error {
	if fields["x-amz-security-token"] != "" {
		return s3err.GetAPIError(s3err.ErrInvalidToken)
	}
	err := r.checkV2(c, fields["awsaccesskeyid"], fields["signature"], fields["policy"])
	delete(fields, "awsaccesskeyid") // the form's policy need not list the signature's own fields
	delete(fields, "signature")
	return err
}

func (r router) verifyFormV4(c fiber.Ctx, fields map[string]string) error {
	if algorithm := fields["x-amz-algorithm"]; algorithm != "AWS4-HMAC-SHA256" {
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgOnlyAws4HmacSha256, algorithm)
	}
	scope, err := utils.ParseCredentials(fields["x-amz-credential"], s3err.PostAuth)
	if err != nil {
		return err
	}
	root := auth.Account{Access: r.root.Access, Secret: r.root.Secret}
	key, account, err := auth.ResolveDerivedKey(r.rights, root, scope.Access, fields["x-amz-security-token"], scope.Date, scope.Region, "s3")
	if errors.Is(err, auth.ErrNoSuchUser) {
		return s3err.GetInvalidAccessKeyIdErr(scope.Access)
	} else if errors.Is(err, auth.ErrInvalidSessionToken) {
		return s3err.GetAPIError(s3err.ErrInvalidToken)
	} else if err != nil {
		return err
	}
	policy, signature := fields["policy"], fields["x-amz-signature"]
	if expected, err := utils.SignPostPolicy(policy, key); err != nil || !hmac.Equal([]byte(expected), []byte(signature)) {
		return s3err.GetSignatureDoesNotMatchErr(scope.Access, policy, signature, utils.HexBytes(policy), "", "")
	}
	utils.ContextKeyAccount.Set(c, account)
	return nil
}
