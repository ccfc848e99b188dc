package policy

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/versity/versitygw/auth"
)

// conditions is a policy's Condition element: it maps an operator, then a condition key, to the values.
type conditions map[string]map[string]json.RawMessage

// versitygw accepts these condition keys but never gives them values, so policies that use them are refused.
var emptyKeys = []string{"aws:principalarn", "aws:userid", "aws:username"}

// scope pairs a set of policy condition keys with the only S3 actions for which those keys have values.
type scope struct{ keys, actions []string }

var scopes = []scope{
	{[]string{"s3:delimiter", "s3:max-keys", "s3:prefix"}, actions("ListBucket ListBucketVersions", "")},
	{[]string{"s3:x-amz-acl"}, actions("PutBucketAcl PutObject PutObjectAcl", "")},
	{[]string{"s3:versionid"}, matching("s3:*ObjectVersion*", knownActions)},
}

func (c conditions) check() error {
	for _, values := range c {
		for key := range values {
			if slices.Contains(emptyKeys, strings.ToLower(key)) {
				return unsupported("the condition key " + key)
			}
		}
	}
	return nil
}

// confine splits statements so that the scope's condition keys apply only to the scope's actions. versitygw reads these
// keys from any request, so a GET of an object could otherwise satisfy a condition meant for listings by adding a
// prefix parameter.
func (sc scope) confine(statements []statement) (confined []statement) {
	for _, s := range statements {
		inside, outside, scoped := s, s, conditions{}
		inside.Action, inside.Condition, outside.Action, outside.Condition = nil, conditions{}, nil, conditions{}
		for operator, values := range s.Condition {
			for key, value := range values {
				if inside.Condition.add(operator, key, value); slices.Contains(sc.keys, strings.ToLower(key)) {
					scoped.add(operator, key, value)
				} else {
					outside.Condition.add(operator, key, value)
				}
			}
		}
		if len(scoped) == 0 {
			confined = append(confined, s)
			continue
		}
		holdsOutside := scoped.holdWithoutValues()
		for _, pattern := range s.Action {
			for _, action := range matching(pattern, knownActions) {
				if slices.Contains(sc.actions, action) {
					inside.Action = append(inside.Action, action)
				} else if holdsOutside {
					outside.Action = append(outside.Action, action)
				}
			}
		}
		for operator, values := range scoped {
			for key := range values {
				inside.Condition.matchAbsent(operator, key)
			}
		}
		confined = append(confined, inside, outside)
	}
	return confined
}

func (c conditions) holdWithoutValues() bool {
	probe, _ := json.Marshal(stored{Statement: []statement{{
		Effect: auth.BucketPolicyAccessTypeAllow, Principal: principals{"*"}, Action: list[string]{string(auth.AllActions)},
		Resource: list[string]{auth.ResourceArnPrefix + "*"}, Condition: c,
	}}})
	return auth.VerifyPublicBucketPolicy(probe, "any", "", nil, nil, auth.ListBucketAction) == nil
}

// add stores value under operator and key, unless a value is there already. It reports whether it stored it.
func (c conditions) add(operator, key string, value json.RawMessage) (added bool) {
	if c[operator] == nil {
		c[operator] = map[string]json.RawMessage{}
	}
	if added = c[operator][key] == nil; added {
		c[operator][key] = value
	}
	return added
}

// matchAbsent rewrites a condition that lists "" so that a request without the key is treated as having that value.
// This is needed because versitygw can't tell an empty prefix from none.
func (c conditions) matchAbsent(operator, key string) {
	var values list[string]
	if decode(c[operator][key], &values) != nil || !slices.Contains(values, "") {
		return
	}
	switch operator {
	case "StringEquals", "StringLike":
		if c.add(operator+"IfExists", key, c[operator][key]) {
			delete(c[operator], key)
		}
		if len(c[operator]) == 0 {
			delete(c, operator)
		}
	case "StringNotEquals", "StringNotLike":
		c.add("Null", key, json.RawMessage(`"false"`))
	}
}
