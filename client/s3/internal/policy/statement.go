package policy

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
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

// conditions has values by operator and key.
type conditions map[string]map[string]json.RawMessage

func (s *statement) hasVariables() bool {
	text, _ := json.Marshal([]any{s.Resource, s.Condition})
	return strings.Contains(string(text), "${")
}

// translate leaves no actions in a statement that is only about operations which the gateway lacks.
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
	// What a pattern covers need not fit the resources, so validate gets only the actions that were spelled out.
	named, err := s.translateActions()
	return cmp.Or(err, s.validate(bucket, named, accounts), s.Condition.translate(), s.Principal.translate(s.Effect, accounts))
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

func (c conditions) translate() error {
	for _, operator := range slices.Sorted(maps.Keys(c)) {
		for key, text := range c[operator] {
			switch strings.ToLower(key) {
			case "aws:principalarn", "aws:userid", "aws:username": // versitygw takes them, but gives them no values
				return unsupported("the condition key " + key)
			case "s3:delimiter", "s3:prefix":
				var values list[string]
				if decode(text, &values) == nil && slices.Contains(values, "") {
					c.matchAbsent(operator, key)
				}
			}
		}
	}
	return nil
}

// matchAbsent makes "" match a listing without that parameter. versitygw can't tell an empty one from none.
func (c conditions) matchAbsent(operator, key string) {
	add := func(operator string, value json.RawMessage) (added bool) {
		if c[operator] == nil {
			c[operator] = map[string]json.RawMessage{}
		}
		if added = c[operator][key] == nil; added {
			c[operator][key] = value
		}
		return added
	}
	switch operator {
	case "StringEquals", "StringLike":
		if add(operator+"IfExists", c[operator][key]) {
			delete(c[operator], key)
		}
		if len(c[operator]) == 0 {
			delete(c, operator)
		}
	case "StringNotEquals", "StringNotLike":
		add("Null", json.RawMessage(`"false"`))
	}
}
