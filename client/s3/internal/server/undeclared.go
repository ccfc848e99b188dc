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

// This file detects clients that put their bucket into a host name that --domain does not cover. Such a request would
// be read as path-style, so the key "two/f" would be mistaken for the key "f" in the bucket "two".

func hostAdvice(c fiber.Ctx, bucket string) string {
	host := HostName(string(c.Request().Header.Host()))
	return fmt.Sprintf("The host name begins with the bucket %q. Use path-style addresses, or start the gateway with "+
		"--domain %s. If %s is the gateway's own name, start it with --domain %[3]s.", bucket, host[len(bucket)+1:], host)
}

// refuseUndeclared refuses a request that clearly has its bucket in a host name that --domain does not cover. It is not
// enough that the host name begins with a bucket's name: a gateway called backup.example.com may have a bucket called
// backup.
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
		case key != "" && !isBucket(inPath): // as a path-style request it would fail anyway
			return apierr.New(http.StatusNotFound, "NoSuchBucket", "The bucket %q does not exist. %s", inPath, hostAdvice(c, bucket))
		}
	}
	return nil
}

// isEndpoint reports whether domain looks like the gateway's own address. It ignores the names in the TLS certificate,
// since a certificate for *.example.com usually names example.com too.
func (h *hosts) isEndpoint(domain string) bool {
	return slices.Contains(h.own, domain) || net.ParseIP(domain) != nil || strings.HasPrefix(domain, "s3.")
}

// needsBucket reports whether the path is one component too short for the operation, which suggests that the bucket is
// in the host name.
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
