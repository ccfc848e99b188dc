package server

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

// A client may put its bucket into a host name outside --domain. Its key two/f would then pass for the key f of the bucket two.

// suspects is the key under which a request has the buckets that its host name may or may not mean.
type suspects struct{}

func hostAdvice(c fiber.Ctx, bucket string) string {
	host := HostName(string(c.Request().Header.Host()))
	return fmt.Sprintf("The host name begins with the bucket %q. Use path-style addresses, or start the gateway with "+
		"--domain %s. If %s is the gateway's own name, start it with --domain %[3]s.", bucket, host[len(bucket)+1:], host)
}

// refuseUndeclared decides the clear cases, and leaves the others to checkSuspects.
func (h *hosts) refuseUndeclared(c fiber.Ctx, host, path string) s3err.S3Error {
	if h.isOwn(host) {
		return nil
	}
	inPath, key, _ := strings.Cut(path[1:], "/")
	var doubtful []string
	for bucket, domain := range splits(host) {
		switch {
		case bucket == inPath || !isBucket(bucket):
		case h.isEndpoint(domain) || needsBucket(c, inPath, key):
			return badRequest("InvalidRequest", "%s", hostAdvice(c, bucket))
		case key != "" && !isBucket(inPath): // it would fail anyway
			return s3err.APIError{HTTPStatusCode: http.StatusNotFound, Code: "NoSuchBucket",
				Description: fmt.Sprintf("The bucket %q does not exist. %s", inPath, hostAdvice(c, bucket))}
		case inPath != "" && !h.looksOwn(host):
			doubtful = append(doubtful, bucket)
		}
	}
	c.Locals(suspects{}, doubtful)
	return nil
}

// isEndpoint leaves the certificate out, since one for *.example.com usually names example.com too.
func (h *hosts) isEndpoint(domain string) bool {
	return slices.Contains(h.own, domain) || net.ParseIP(domain) != nil || strings.HasPrefix(domain, "s3.")
}

// looksOwn is true of the machine's name in any domain, and of a service's name in Kubernetes.
func (h *hosts) looksOwn(host string) bool {
	labels := strings.Split(host, ".")
	return len(labels) > 2 && labels[2] == "svc" ||
		slices.ContainsFunc(h.own, func(name string) bool { return strings.HasPrefix(name+".", labels[0]+".") })
}

// checkSuspects follows authentication. It disregards the buckets of third parties, or any account could shut the others
// out of storage.example.com by creating the bucket storage.
func (r router) checkSuspects(c fiber.Ctx) error {
	doubtful, _ := c.Locals(suspects{}).([]string)
	if len(doubtful) == 0 {
		return c.Next()
	}
	parties := []string{""} // the owner of a bucket that was made through a mount
	if utils.ContextKeyAuthenticated.IsSet(c) {
		parties = append(parties, utils.ContextKeyAccount.Get(c).(auth.Account).Access)
	}
	if inPath, _ := target(c); isBucket(inPath) {
		if owner, err := r.buckets.OwnerOf(c.RequestCtx(), inPath); err == nil {
			parties = append(parties, *owner.ID)
		}
	}
	for _, bucket := range doubtful {
		if owner, err := r.buckets.OwnerOf(c.RequestCtx(), bucket); err == nil && slices.Contains(parties, *owner.ID) {
			return r.fail(c, badRequest("InvalidRequest", "%s", hostAdvice(c, bucket)))
		}
	}
	return c.Next()
}

// needsBucket tells whether the path is one component too short for the operation.
func needsBucket(c fiber.Ctx, bucket, key string) bool {
	changes := !fiber.IsMethodSafe(c.Method())
	if bucket == "" {
		return changes || hasParameter(c, "list-type", "delimiter", "encoding-type", "location", "uploads", "versions")
	}
	return key == "" && (hasParameter(c, "uploadId") || changes && hasParameter(c, "uploads") ||
		strings.HasSuffix(c.Query("x-id"), "Object") || c.Get(copySource) != "")
}

func isBucket(name string) bool {
	if !utils.IsValidBucketName(name) {
		return false
	}
	info, err := os.Lstat(name)
	return err == nil && info.IsDir()
}
