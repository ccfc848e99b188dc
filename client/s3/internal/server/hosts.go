package server

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

// signedPath is where versitygw looks for the decoded path that the client has signed, if it routes by another.
const signedPath = utils.ContextKey("original-uri-path")

// hosts finds buckets in host names. All names are in lower case, without a port.
type hosts struct {
	domains []string // of --domain
	own     []string // by which the gateway knows itself without being told
}

func newHosts(options Options) hosts {
	machine, _ := os.Hostname()
	return hosts{options.Domains, []string{"localhost", HostName(machine), HostName(options.Listen)}}
}

// HostName takes the port and the final dot off a host, and gives it in lower case.
func HostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.TrimSuffix(strings.ToLower(host), ".")
}

// resolve moves a bucket from the host name into the path, where all later steps look for it.
func (h hosts) resolve(c fiber.Ctx) s3err.S3Error {
	host, path := HostName(string(c.Request().Header.Host())), string(c.Request().URI().PathOriginal())
	decoded, err := url.PathUnescape(path)
	if err != nil || !strings.HasPrefix(path, "/") {
		return badRequest("InvalidURI", "Couldn't parse the specified URI.")
	}
	if slices.Contains(h.domains, host) || net.ParseIP(host) != nil {
		return nil
	}
	for bucket, domain := range splits(host) {
		if !slices.Contains(h.domains, domain) {
			continue
		} else if !utils.IsValidBucketName(bucket) {
			return s3err.GetBucketErr(s3err.ErrInvalidBucketName, bucket)
		}
		signedPath.Set(c, decoded)
		c.Path("/" + bucket + path)
		return nil
	}
	return h.refuseUndeclared(c, host, decoded)
}

// correctLocation takes the bucket out of the path of a completed upload's address, if it is in the host name.
func correctLocation(c fiber.Ctx) {
	if signedPath.IsSet(c) && c.Method() == fiber.MethodPost && hasParameter(c, "uploadId") {
		bucket, _ := target(c)
		base := "<Location>" + c.BaseURL() + "/"
		c.Response().SetBodyString(strings.Replace(string(c.Response().Body()), base+bucket+"/", base, 1))
	}
}

// splits cuts a host name at each of its dots, from the left, since a bucket's name can have dots too.
func splits(host string) func(func(bucket, domain string) bool) {
	return func(yield func(bucket, domain string) bool) {
		for i := range min(len(host), 255) {
			if host[i] == '.' && !yield(host[:i], host[i+1:]) {
				return
			}
		}
	}
}

// refuseUndeclared is for a host outside --domain. That it begins with a bucket's name proves nothing by itself: a
// gateway called backup.example.com may well have a bucket called backup.
func (h hosts) refuseUndeclared(c fiber.Ctx, host, path string) s3err.S3Error {
	inPath, key, _ := strings.Cut(path[1:], "/")
	for bucket, domain := range splits(host) {
		if bucket == inPath || !isBucket(bucket) {
			continue
		}
		advice := fmt.Sprintf("The host name begins with the bucket %q. Use path-style addresses, or start the gateway with "+
			"--domain %s. If %s is the gateway's own name, give that to --domain.", bucket, domain, host)
		if h.isEndpoint(domain) || needsBucket(c, inPath, key) {
			return badRequest("InvalidRequest", "%s", advice)
		} else if key != "" && !isBucket(inPath) { // it would fail anyway
			return s3err.APIError{HTTPStatusCode: http.StatusNotFound, Code: "NoSuchBucket",
				Description: fmt.Sprintf("The bucket %q does not exist. %s", inPath, advice)}
		}
	}
	return nil
}

func (h hosts) isEndpoint(domain string) bool {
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
