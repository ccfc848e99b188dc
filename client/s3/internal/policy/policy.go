// Package policy translates bucket policies into the part of their language that versitygw enforces. By itself,
// versitygw refuses ARNs as principals, and skips elements that it does not know.
package policy

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/versity/versitygw/auth"

	"shoal-s3/internal/apierr"
)

const maxLength = 64 << 10 // bytes; the limit of the extended attribute that stores the policy

// stored is the form in which a bucket policy is saved if it needs a translation for versitygw, the S3 server library.
// All releases of the gateway enforce it alike. AsPut keeps the text that the client sent.
type stored struct {
	Version   string
	Statement []statement
	AsPut     string `json:",omitempty"`
}

func malformed(format string, values ...any) error {
	return apierr.BadRequest("MalformedPolicy", format, values...)
}

func unsupported(what string) error { return malformed("Shoal does not support %s in policies", what) }

// Translate converts a client's bucket policy into the text to store. It refuses the policy if any part of it would not
// be enforced, apart from some actions for operations that the gateway lacks.
func Translate(text []byte, bucket string, accounts auth.IAMService) ([]byte, error) {
	in := struct {
		Version, Id string
		Statement   list[statement]
	}{Version: string(auth.PolicyVersion2008)}
	if !json.Valid(text) || !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return nil, malformed("Policies must be valid JSON and the first byte must be '{'")
	}
	if err := checkRepeats(json.NewDecoder(bytes.NewReader(text))); err != nil {
		return nil, err
	}
	switch err := decode(text, &in); {
	case err != nil:
		return nil, malformed("Could not parse the policy: %s", strings.TrimPrefix(err.Error(), "json: "))
	case in.Version != string(auth.PolicyVersion2008) && in.Version != string(auth.PolicyVersion2012):
		return nil, malformed("The policy must contain a valid version string")
	case len(in.Statement) == 0:
		return nil, malformed("Missing required field Statement")
	}
	out := stored{Version: in.Version, Statement: []statement{}}
	for _, s := range in.Statement {
		if in.Version == string(auth.PolicyVersion2012) && s.hasVariables() {
			return nil, unsupported("variables such as ${aws:username}")
		}
		if err := s.translate(bucket, accounts); err != nil {
			return nil, err
		}
		out.Statement = append(out.Statement, s)
	}
	for _, scope := range scopes {
		out.Statement = scope.confine(out.Statement)
	}
	out.Statement = slices.DeleteFunc(out.Statement, func(s statement) bool { return len(s.Action) == 0 })
	plain, _ := json.Marshal(out)
	if meaning := meaningOf(plain); meaning == "" { // versitygw can't parse it, and would fail every request
		return nil, malformed("Could not parse the policy")
	} else if meaning == meaningOf(text) {
		return text, nil
	}
	out.AsPut = string(text)
	translated, err := json.Marshal(out)
	if len(translated) > maxLength {
		return nil, malformed("Normalized policy document exceeds the maximum allowed size of %d bytes", maxLength)
	}
	return translated, err
}

// meaningOf returns a canonical form of the policy as versitygw parses it, or "" if versitygw can't parse it.
func meaningOf(text []byte) string {
	parsed, err := auth.ParsePolicyDocument(text)
	if err != nil {
		return ""
	}
	for i, s := range parsed.Statement {
		var sorted conditions
		json.Unmarshal(s.Condition, &sorted)
		parsed.Statement[i].Condition, _ = json.Marshal(sorted)
	}
	meaning, _ := json.Marshal(parsed)
	return string(meaning)
}

// AsPut returns the text that the client sent, given a policy as Translate stored it.
func AsPut(text []byte) []byte {
	var policy struct{ AsPut string }
	if json.Unmarshal(text, &policy) == nil && policy.AsPut != "" {
		return []byte(policy.AsPut)
	}
	return text
}

// IsPublic says whether a stored policy has an Allow statement for everybody that no IpAddress condition restricts. It
// ignores other conditions, and Deny statements.
func IsPublic(text []byte) bool {
	parsed, err := auth.ParsePolicyDocument(text)
	return err == nil && slices.ContainsFunc(parsed.Statement, func(s auth.BucketPolicyItem) bool {
		var condition conditions
		json.Unmarshal(s.Condition, &condition)
		addresses, _ := json.Marshal(condition["IpAddress"])
		_, everybody := s.Principals["*"]
		return everybody && s.Effect == auth.BucketPolicyAccessTypeAllow && (condition["IpAddress"] == nil || bytes.Contains(addresses, []byte(`/0"`)))
	})
}
