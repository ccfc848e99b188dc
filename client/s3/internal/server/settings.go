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

// unsetSetting is a setting that no bucket can have. Requests for it get what S3 answers for a bucket without it.
type unsetSetting struct {
	parameter string
	operation string // without Get, Put or Delete
	action    string // in policies, without s3:Get or s3:Put
	missing   string // the code of the 404; only these settings can be deleted
	root      string // of the document that is sent instead of a 404, or that lists the settings if they have ids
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

// answersUnset says whether a change of a bucket has a route here. Without one, it would be taken for another.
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

// put takes only the document that get sends, which is how these settings are turned off.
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

// acceptAnyLocation lets clients create buckets "in" whichever region they are set to. versitygw would refuse.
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
