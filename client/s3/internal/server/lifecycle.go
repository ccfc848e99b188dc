package server

import (
	"net/http"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/controllers"

	"shoal-s3/internal/store"
)

func (r router) addLifecycle() {
	const read, change = auth.GetLifecycleConfigurationAction, auth.PutLifecycleConfigurationAction
	r.add(operation{http.MethodGet, bucketPath, "lifecycle", "GetBucketLifecycleConfiguration", read, auth.PermissionRead},
		func(c fiber.Ctx) (*controllers.Response, error) {
			bucket, _ := target(c)
			document, err := r.buckets.GetLifecycle(bucket)
			if err != nil {
				return emptyAnswer(0, err)
			}
			c.Set(transitionMinimum, defaultTransitionMinimum)
			return xmlAnswer(c, string(document))
		})
	r.add(operation{http.MethodPut, bucketPath, "lifecycle", "PutBucketLifecycleConfiguration", change, auth.PermissionWriteAcp},
		func(c fiber.Ctx) (*controllers.Response, error) {
			bucket, _ := target(c)
			if c.Get(transitionMinimum, defaultTransitionMinimum) != defaultTransitionMinimum {
				return emptyAnswer(0, store.NotImplemented("transitions"))
			}
			c.Set(transitionMinimum, defaultTransitionMinimum)
			return emptyAnswer(http.StatusOK, r.buckets.PutLifecycle(bucket, c.BodyRaw()))
		})
	r.add(operation{http.MethodDelete, bucketPath, "lifecycle", "DeleteBucketLifecycle", change, auth.PermissionWriteAcp},
		func(c fiber.Ctx) (*controllers.Response, error) {
			bucket, _ := target(c)
			return emptyAnswer(http.StatusNoContent, r.buckets.DeleteLifecycle(bucket))
		})
}

// This header governs transitions between storage classes, which the gateway lacks. But programs send S3's default
// value and expect to read it back.
const transitionMinimum, defaultTransitionMinimum = "x-amz-transition-default-minimum-object-size", "all_storage_classes_128K"
