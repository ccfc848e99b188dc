package server

import (
	"context"
	"strings"

	"github.com/versity/versitygw/auth"

	"shoal-s3/internal/store"
)

// ownerRights lets a bucket's owner do anything in it that the bucket's policy does not deny, as at AWS. By itself,
// versitygw gives the owner no rights once a bucket has a policy.
type ownerRights struct {
	auth.IAMService
	buckets *store.Store
}

func (o ownerRights) EvaluatePolicy(account, _ string, actions []auth.Action, resources []string, _ map[string][]string) (out auth.PolicyEvaluation, _ error) {
	const allow = 1 // versitygw's policyDecisionAllow; 0 leaves it to the bucket's policy
	allocateSlice(&out.Decisions, len(resources))
	for i, resource := range resources {
		bucket, _, _ := strings.Cut(strings.TrimPrefix(resource, auth.ResourceArnPrefix), "/")
		allocateSlice(&out.Decisions[i], len(actions))
		for j, action := range actions {
			if action == auth.CreateBucketAction || action == auth.ListAllMyBucketsAction {
				out.Decisions[i][j] = allow
			} else if owner, err := o.buckets.OwnerOf(context.Background(), bucket); err != nil {
				return out, err
			} else if account != "" && account == *owner.ID {
				out.Decisions[i][j] = allow
			}
		}
	}
	return out, nil
}

// allocateSlice makes a slice whose element type is internal to another package, and so can't be named in a call of
// make.
func allocateSlice[T any](field *[]T, length int) { *field = make([]T, length) }
