package server

import (
	"crypto/x509"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"shoal-s3/internal/apierr"
)

// signedPath is where versitygw looks for the decoded path that the client has signed, if it routes by another.
const signedPath = utils.ContextKey("original-uri-path")

// hosts finds buckets in host names. All names are in lower case, without a port.
type hosts struct {
	domains   []string // of --domain
	own       []string // by which the gateway knows itself without being told
	certified atomic.Pointer[[]string]
}

func newHosts(options Options) *hosts {
	machine, _ := os.Hostname()
	return &hosts{domains: options.Domains, own: []string{"localhost", HostName(machine), HostName(options.Listen)}}
}

// certify takes the names in the gateway's certificate for its own.
func (h *hosts) certify(certificate *x509.Certificate) {
	var names []string
	for _, name := range certificate.DNSNames {
		names = append(names, HostName(name))
	}
	h.certified.Store(&names)
}

func (h *hosts) isOwn(host string) bool {
	certified := h.certified.Load()
	return slices.Contains(h.domains, host) || slices.Contains(h.own, host) || net.ParseIP(host) != nil ||
		certified != nil && slices.Contains(*certified, host)
}

// HostName takes the port and the final dot off a host, and gives it in lower case.
func HostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.TrimSuffix(strings.ToLower(host), ".")
}

// resolve moves a bucket from the host name into the path, where all later steps look for it.
func (h *hosts) resolve(c fiber.Ctx) s3err.S3Error {
	host, path := HostName(string(c.Request().Header.Host())), string(c.Request().URI().PathOriginal())
	decoded, err := url.PathUnescape(path)
	if err != nil || !strings.HasPrefix(path, "/") {
		return apierr.BadRequest("InvalidURI", "Couldn't parse the specified URI.")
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
