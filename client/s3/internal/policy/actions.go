package policy

import (
	"slices"
	"strings"

	"github.com/versity/versitygw/auth"
)

// knownActions are the S3 actions that versitygw or the gateway checks against a bucket's policy.
var knownActions = actions(`AbortMultipartUpload BypassGovernanceRetention CreateBucket DeleteBucket DeleteBucketPolicy
	DeleteBucketWebsite DeleteObject DeleteObjectTagging DeleteObjectVersion DeleteObjectVersionTagging GetBucketLocation
	GetBucketPolicyStatus GetObject GetObjectAttributes GetObjectVersion GetObjectVersionAttributes
	ListBucket ListBucketMultipartUploads ListBucketVersions ListMultipartUploadParts PutObject RestoreObject`,
	`AccelerateConfiguration AnalyticsConfiguration BucketAcl BucketCORS BucketLogging BucketNotification
	BucketObjectLockConfiguration BucketOwnershipControls BucketPolicy BucketPublicAccessBlock BucketRequestPayment
	BucketTagging BucketVersioning BucketWebsite EncryptionConfiguration IntelligentTieringConfiguration
	InventoryConfiguration LifecycleConfiguration MetricsConfiguration ObjectAcl ObjectLegalHold ObjectRetention
	ObjectTagging ObjectVersionTagging ReplicationConfiguration`)

// idleActions are accepted in policies but have no effect. They are common in policies for AWS and MinIO, and concern
// operations that the gateway lacks.
var idleActions = actions(`GetObjectTorrent GetObjectVersionForReplication GetObjectVersionTorrent ListAllMyBuckets
	ListenBucketNotification ObjectOwnerOverrideToBucketOwner ReplicateDelete ReplicateObject ReplicateTags`, `ObjectVersionAcl`)

// actions returns "s3:X" for each word X in names, and both "s3:GetX" and "s3:PutX" for each word X in settings.
func actions(names, settings string) (all []string) {
	for _, name := range strings.Fields(names) {
		all = append(all, "s3:"+name)
	}
	for _, name := range strings.Fields(settings) {
		all = append(all, "s3:Get"+name, "s3:Put"+name)
	}
	return all
}

// matching returns the actions that match a wildcard pattern. It ignores case, as AWS does.
func matching(pattern string, actions []string) []string {
	return slices.DeleteFunc(slices.Clone(actions), func(action string) bool {
		return !auth.Action(strings.ToLower(action)).Match(auth.Action(strings.ToLower(pattern)))
	})
}

// translateActions rewrites the statement's Action or NotAction as an Action list that versitygw understands. It
// returns the known actions that Action names without a wildcard.
func (s *statement) translateActions() (auth.Actions, error) {
	var translated, covered []string
	named := auth.Actions{}
	for _, pattern := range slices.Concat(s.Action, s.NotAction) {
		matches := matching(pattern, knownActions)
		covered = append(covered, matches...)
		switch {
		case len(matches) == 0 && len(matching(pattern, idleActions)) == 0:
			return nil, malformed("Policy has invalid action %q", pattern)
		case len(matches) == len(knownActions):
			translated = append(translated, string(auth.AllActions))
		case auth.Action(pattern).IsValid() == nil && !slices.ContainsFunc(matches, func(a string) bool { return !auth.Action(a).Match(auth.Action(pattern)) }):
			translated = append(translated, pattern)
		default:
			translated = append(translated, matches...)
		}
		if len(matches) == 1 && len(s.NotAction) == 0 && !strings.ContainsAny(pattern, "*?") {
			named[auth.Action(matches[0])] = struct{}{}
		}
	}
	if len(s.NotAction) > 0 {
		translated = slices.DeleteFunc(slices.Clone(knownActions), func(action string) bool { return slices.Contains(covered, action) })
	}
	s.Action, s.NotAction = translated, nil
	return named, nil
}
