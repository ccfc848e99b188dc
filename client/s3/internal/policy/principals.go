package policy

import (
	"regexp"
	"slices"

	"github.com/versity/versitygw/auth"

	"shoal-s3/internal/accounts"
)

type principals []string

func (p *principals) UnmarshalJSON(text []byte) error {
	if text[0] != '{' {
		return decode(text, (*list[string])(p))
	}
	var kinds struct{ AWS, CanonicalUser list[string] }
	err := decode(text, &kinds)
	*p = principals(slices.Concat(kinds.AWS, kinds.CanonicalUser))
	return err
}

var (
	userARN    = regexp.MustCompile(`^arn:aws[a-z-]*:iam::[^:]*:user/(?:.*/)?([^/*]+)$`)
	rootARN    = regexp.MustCompile(`^arn:aws[a-z-]*:iam::([^:*]*):root$`)
	awsAccount = regexp.MustCompile(`^([0-9]{12})?$`)
)

// translate replaces each principal with the name of a gateway account, or with "*". The gateway is treated as one AWS
// account, whatever account number an ARN has, and the gateway's accounts as its IAM users.
func (p *principals) translate(effect auth.BucketPolicyAccessType, known auth.IAMService) error {
	for i, principal := range *p {
		name, isUser := principal, false
		if found := userARN.FindStringSubmatch(principal); found != nil {
			name, isUser = found[1], true
		} else if found := rootARN.FindStringSubmatch(principal); found != nil {
			name = found[1]
		}
		switch missing, err := known.ResolveAccounts([]string{name}); {
		case err != nil:
			return err
		case len(missing) == 0 || name == "*":
			(*p)[i] = name
		case isUser || principal == "" || !awsAccount.MatchString(name):
			return malformed("Invalid principal in policy: %q names no account", principal)
		case effect == auth.BucketPolicyAccessTypeDeny:
			(*p)[i] = "*"
		default: // as at AWS, allowing a whole AWS account grants nothing to its users
			(*p)[i] = accounts.Nobody
		}
	}
	if slices.Contains(*p, "*") {
		*p = principals{"*"}
	}
	return nil
}
