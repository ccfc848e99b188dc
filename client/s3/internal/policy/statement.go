package policy

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/versity/versitygw/auth"
)

type statement struct {
	Sid       string `json:",omitempty"`
	Effect    auth.BucketPolicyAccessType
	Principal principals
	Action    list[string]
	Resource  list[string]
	Condition conditions `json:",omitempty"`

	NotAction                 list[string]    `json:",omitempty"`
	NotPrincipal, NotResource json.RawMessage `json:",omitempty"`
}

func (s *statement) hasVariables() bool {
	text, _ := json.Marshal([]any{s.Resource, s.Condition})
	return strings.Contains(string(text), "${")
}

// translate validates the statement and rewrites it for versitygw. A statement that names only operations which the
// gateway lacks is left with no actions.
func (s *statement) translate(bucket string, accounts auth.IAMService) error {
	switch {
	case s.NotPrincipal != nil || s.NotResource != nil:
		return unsupported("NotPrincipal and NotResource")
	case len(s.Principal) == 0:
		return malformed("Missing required field Principal")
	case len(s.Resource) == 0:
		return malformed("Missing required field Resource")
	case (len(s.Action) == 0) == (len(s.NotAction) == 0):
		return malformed("A statement must have either Action or NotAction")
	}
	// Actions that a wildcard matches need not apply to the statement's resources, so validate only those named in
	// full.
	named, err := s.translateActions()
	return cmp.Or(err, s.validate(bucket, named, accounts), s.Condition.check(), s.Principal.translate(s.Effect, accounts))
}

func (s *statement) validate(bucket string, actions auth.Actions, accounts auth.IAMService) error {
	item := auth.BucketPolicyItem{Effect: s.Effect, Principals: auth.Principals{"*": {}}, Actions: actions, Resources: auth.Resources{}}
	if s.Condition != nil {
		item.Condition, _ = json.Marshal(s.Condition)
	}
	for _, resource := range s.Resource {
		pattern, isARN := strings.CutPrefix(resource, auth.ResourceArnPrefix)
		name, _, hasKey := strings.Cut(pattern, "/")
		if !isARN || !item.Resources.Match(name, bucket, nil) {
			return malformed("Policy has invalid resource %q: it must be %s%s or lie in that bucket", resource, auth.ResourceArnPrefix, bucket)
		}
		if !hasKey {
			item.Resources[bucket] = struct{}{}
		}
		if hasKey || strings.HasSuffix(name, "*") {
			item.Resources[bucket+"/*"] = struct{}{}
		}
	}
	if err := item.Validate(bucket, accounts); err != nil {
		return malformed("%v", err)
	}
	return nil
}
