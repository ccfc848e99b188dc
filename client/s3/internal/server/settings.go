package server

import (
	"encoding/xml"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/controllers"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"shoal-s3/internal/apierr"
	"shoal-s3/internal/store"
)

// unsetSetting describes an S3 bucket setting that the gateway does not support. Requests to read it or turn it off get
// the response that S3 gives for a bucket on which it is not set.
type unsetSetting struct {
	parameter string
	operation string // without Get, Put or Delete
	action    string // in policies, without s3:Get or s3:Put
	missing   string // error code of the 404 that GET returns; DELETE is accepted only if this is set
	root      string // root element of the XML that GET returns instead of a 404, or of its empty list
	content   string
}

const emptyList = "<IsTruncated>false</IsTruncated>"

var unsetSettings = []unsetSetting{
	{"encryption", "BucketEncryption", "EncryptionConfiguration", "ServerSideEncryptionConfigurationNotFoundError", "", ""},
	{"publicAccessBlock", "PublicAccessBlock", "BucketPublicAccessBlock", "NoSuchPublicAccessBlockConfiguration", "", ""},
	{"replication", "BucketReplication", "ReplicationConfiguration", "ReplicationConfigurationNotFoundError", "", ""},

	{"accelerate", "BucketAccelerateConfiguration", "AccelerateConfiguration", "", "AccelerateConfiguration", ""},
	{"logging", "BucketLogging", "BucketLogging", "", "BucketLoggingStatus", ""},
	{"notification", "BucketNotificationConfiguration", "BucketNotification", "", "NotificationConfiguration", ""},
	{"requestPayment", "BucketRequestPayment", "BucketRequestPayment", "", "RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>"},

	{"analytics", "BucketAnalyticsConfiguration", "AnalyticsConfiguration", "NoSuchConfiguration", "ListBucketAnalyticsConfigurationResult", emptyList},
	{"intelligent-tiering", "BucketIntelligentTieringConfiguration", "IntelligentTieringConfiguration", "NoSuchConfiguration", "ListBucketIntelligentTieringConfigurationsOutput", emptyList},
	{"inventory", "BucketInventoryConfiguration", "InventoryConfiguration", "NoSuchConfiguration", "ListInventoryConfigurationsResult", emptyList},
	{"metrics", "BucketMetricsConfiguration", "MetricsConfiguration", "NoSuchConfiguration", "ListMetricsConfigurationsResult", emptyList},
}

func (r router) addSettings() {
	for _, s := range unsetSettings {
		read, change := auth.Action("s3:Get"+s.action), auth.Action("s3:Put"+s.action)
		r.add(operation{http.MethodGet, bucketPath, s.parameter, "Get" + s.operation, read, auth.PermissionRead}, s.get)
		if answersUnset(http.MethodPut, s.parameter) {
			r.add(operation{http.MethodPut, bucketPath, s.parameter, "Put" + s.operation, change, auth.PermissionWrite}, s.put)
		} else {
			r.add(operation{http.MethodDelete, bucketPath, s.parameter, "Delete" + s.operation, change, auth.PermissionWrite},
				func(fiber.Ctx) (*controllers.Response, error) { return emptyAnswer(http.StatusNoContent, nil) })
		}
	}
	r.app.Put(bucketPath, r.acceptAnyLocation)
}

// answersUnset reports whether addSettings has a route for this PUT or DELETE of an unsupported bucket setting. Without
// a route, versitygw would mistake the request for another operation.
func answersUnset(method, parameter string) bool {
	return slices.ContainsFunc(unsetSettings, func(s unsetSetting) bool {
		return s.parameter == parameter && (method == http.MethodPut && s.missing == "" || method == http.MethodDelete && s.missing != "")
	})
}

func (s unsetSetting) get(c fiber.Ctx) (*controllers.Response, error) {
	if s.root == "" || s.missing != "" && hasParameter(c, "id") {
		return emptyAnswer(0, apierr.New(http.StatusNotFound, s.missing, "The %s configuration was not found", s.parameter))
	}
	return xmlAnswer(c, "<"+s.root+` xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`+s.content+"</"+s.root+">")
}

// put serves a PUT of an unsupported bucket setting. It accepts only the document that a GET returns, which means
// "off", and refuses any attempt to turn the setting on.
func (s unsetSetting) put(c fiber.Ctx) (*controllers.Response, error) {
	var document struct {
		XMLName xml.Name
		Content string `xml:",innerxml"`
	}
	if xml.Unmarshal(c.BodyRaw(), &document) != nil || document.XMLName.Local != s.root {
		return emptyAnswer(0, s3err.GetAPIError(s3err.ErrMalformedXML))
	}
	if strings.Join(strings.Fields(document.Content), "") != s.content {
		return emptyAnswer(0, store.NotImplemented("the bucket setting "+s.parameter))
	}
	return emptyAnswer(http.StatusOK, nil)
}

var locationConstraint = regexp.MustCompile(`<LocationConstraint(\s[^<>]*)?(/>|>[^<]*</LocationConstraint>)`)

// acceptAnyLocation removes the LocationConstraint from a CreateBucket request, so that clients configured for any
// region can create buckets. versitygw would refuse regions other than its own.
func (r router) acceptAnyLocation(c fiber.Ctx) error {
	if !utils.ContextKeyAuthenticated.IsSet(c) {
		return c.Next()
	}
	var document struct {
		XMLName xml.Name `xml:"CreateBucketConfiguration"`
	}
	if xml.Unmarshal(c.BodyRaw(), &document) == nil {
		if err := middlewares.VerifyChecksums(false, false, false)(c); err != nil {
			return r.fail(c, err)
		}
		for name := range c.GetReqHeaders() {
			if name == "Content-Md5" || strings.HasPrefix(name, "X-Amz-") && strings.Contains(name, "-Checksum-") {
				c.Request().Header.Del(strings.Clone(name))
			}
		}
		c.Request().SetBody(locationConstraint.ReplaceAll(c.BodyRaw(), nil))
	}
	return c.Next()
}
