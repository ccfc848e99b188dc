package server

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"shoal-s3/internal/apierr"
)

// A client may put its bucket into a host name outside --domain. Its key two/f would then pass for the key f of the bucket two.

func hostAdvice(c fiber.Ctx, bucket string) string {
	host := HostName(string(c.Request().Header.Host()))
	return fmt.Sprintf("The host name begins with the bucket %q. Use path-style addresses, or start the gateway with "+
		"--domain %s. If %s is the gateway's own name, start it with --domain %[3]s.", bucket, host[len(bucket)+1:], host)
}

// refuseUndeclared refuses only the clear cases. That a host name begins with a bucket proves nothing by itself: a
// gateway called backup.example.com may have a bucket called backup.
func (h *hosts) refuseUndeclared(c fiber.Ctx, host, path string) s3err.S3Error {
	if h.isOwn(host) {
		return nil
	}
	inPath, key, _ := strings.Cut(path[1:], "/")
	for bucket, domain := range splits(host) {
		switch {
		case bucket == inPath || !isBucket(bucket):
		case h.isEndpoint(domain) || needsBucket(c, inPath, key):
			return apierr.BadRequest("InvalidRequest", "%s", hostAdvice(c, bucket))
		case key != "" && !isBucket(inPath): // it would fail anyway
			return apierr.New(http.StatusNotFound, "NoSuchBucket", "The bucket %q does not exist. %s", inPath, hostAdvice(c, bucket))
		}
	}
	return nil
}

// isEndpoint leaves the certificate out, since one for *.example.com usually names example.com too.
func (h *hosts) isEndpoint(domain string) bool {
	return slices.Contains(h.own, domain) || net.ParseIP(domain) != nil || strings.HasPrefix(domain, "s3.")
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
