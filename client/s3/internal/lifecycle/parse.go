package lifecycle

import (
	"cmp"
	"crypto/rand"
	"encoding/xml"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/versity/versitygw/s3err"

	"shoal-s3/internal/apierr"
)

const maxRules, maxID, maxPrefix, maxTagKey, maxTagValue = 1000, 255, 1024, 128, 256

var (
	errMalformed   = s3err.GetAPIError(s3err.ErrMalformedXML)
	errTransitions = apierr.New(http.StatusNotImplemented, "NotImplemented",
		"Shoal does not support transitions, since a storage class is only a name.")
)

// Parse validates a lifecycle configuration. It returns the enabled rules, and the document in the form that S3 serves,
// in which each rule has an ID. Errors are S3 API errors.
func Parse(document []byte) (enabled []Rule, normal []byte, err error) {
	var root element
	if xml.Unmarshal(document, &root) != nil || strings.TrimPrefix(root.XMLName.Local, "Bucket") != rootName {
		return nil, nil, errMalformed
	}
	if root.XMLName.Local = rootName; !root.normalize() || len(root.Children) == 0 {
		return nil, nil, errMalformed
	} else if len(root.Children) > maxRules {
		return nil, nil, apierr.BadRequest("InvalidRequest", "A bucket can have at most %d lifecycle rules.", maxRules)
	}
	ids := map[string]bool{}
	for _, e := range root.Children {
		if e.child("ID") == nil {
			e.Children = append([]*element{{XMLName: xml.Name{Local: "ID"}}}, e.Children...)
		}
		e.child("ID").Text = cmp.Or(e.child("ID").Text, rand.Text())
		rule, err := parseRule(e)
		switch {
		case err != nil:
			return nil, nil, err
		case ids[rule.ID]:
			return nil, nil, apierr.BadRequest("InvalidArgument", "Rule ID must be unique. Found same ID for more than one rule")
		case (e.child("Filter") == nil) != (root.Children[0].child("Filter") == nil):
			return nil, nil, apierr.BadRequest("InvalidRequest", "Either all rules have a Filter, or all have a Prefix outside of one.")
		case e.child("Status").Text == "Enabled":
			enabled = append(enabled, rule)
		}
		ids[rule.ID] = true
	}
	root.XMLName.Space = namespace
	normal, err = xml.Marshal(&root)
	return enabled, []byte(strings.ReplaceAll(string(normal), ` xmlns=""`, "")), err
}

func parseRule(e *element) (r Rule, err error) {
	r = Rule{ID: e.child("ID").Text, Prefix: e.child("Prefix").text(), tags: map[string]string{}, above: -1, below: math.MaxInt64}
	status, expiration := e.child("Status").text(), e.child("Expiration")
	abort, noncurrent := e.child("AbortIncompleteMultipartUpload"), e.child("NoncurrentVersionExpiration")
	switch {
	case status != "Enabled" && status != "Disabled", (e.child("Filter") == nil) == (e.child("Prefix") == nil),
		abort != nil && len(abort.Children) == 0, noncurrent != nil && len(noncurrent.Children) == 0:
		return r, errMalformed
	case utf8.RuneCountInString(r.ID) > maxID:
		return r, apierr.BadRequest("InvalidArgument", "ID length should not exceed allowed limit of %d", maxID)
	case e.child("Transition") != nil || e.child("NoncurrentVersionTransition") != nil:
		return r, errTransitions
	case expiration == nil && abort == nil && noncurrent == nil:
		return r, apierr.BadRequest("InvalidRequest", "At least one action needs to be specified in a rule")
	}
	var unused int64
	err = cmp.Or(r.parseFilter(e.child("Filter")), r.parseExpiration(expiration), count(abort, "DaysAfterInitiation", &r.AbortDays),
		count(noncurrent, "NoncurrentDays", &unused), count(noncurrent, "NewerNoncurrentVersions", &unused))
	switch {
	case err != nil:
	case len(r.Prefix) > maxPrefix:
		err = apierr.BadRequest("InvalidRequest", "The maximum size of a prefix is %d", maxPrefix)
	case abort != nil && (len(r.tags) > 0 || r.above > 0 || r.below < math.MaxInt64):
		err = apierr.BadRequest("InvalidRequest", "AbortIncompleteMultipartUpload cannot be specified with Tags or Object Size.")
	case removesMarkers(expiration) && len(r.tags) > 0:
		err = apierr.BadRequest("InvalidRequest", "ExpiredObjectDeleteMarker cannot be specified with Tags.")
	}
	return r, err
}

// count parses the named child of parent into value, as a positive 32-bit integer. If the child is missing, value is
// left unchanged.
func count(parent *element, name string, value *int64) error {
	return number(parent, name, 32, 1, value)
}

func number(parent *element, name string, bits int, least int64, value *int64) (err error) {
	e := parent.child(name)
	if e == nil {
		return nil
	}
	if *value, err = strconv.ParseInt(strings.TrimSpace(e.Text), 10, bits); err != nil {
		return errMalformed
	} else if *value < least {
		return apierr.BadRequest("InvalidArgument", "'%s' in %s must be at least %d", name, parent.XMLName.Local, least)
	}
	return nil
}

func removesMarkers(expiration *element) bool {
	return strings.TrimSpace(expiration.child("ExpiredObjectDeleteMarker").text()) == "true"
}

func (r *Rule) parseExpiration(e *element) (err error) {
	if e == nil {
		return nil
	}
	days, date, marker := e.child("Days"), e.child("Date"), e.child("ExpiredObjectDeleteMarker")
	if len(e.Children) == 0 || days != nil && date != nil ||
		removesMarkers(e) && len(e.Children) > 1 || marker != nil && !removesMarkers(e) && strings.TrimSpace(marker.Text) != "false" {
		return errMalformed
	}
	// A date must be at midnight UTC. Also refuse the zero time (year 1), which a program sends for a date that it left
	// unset.
	if date != nil {
		if r.Date, err = time.Parse(time.RFC3339, strings.TrimSpace(date.Text)); err != nil {
			return errMalformed
		} else if r.Date.IsZero() || !r.Date.Equal(r.Date.Truncate(24*time.Hour)) {
			return apierr.BadRequest("InvalidArgument", "'Date' must be at midnight GMT")
		}
	}
	return count(e, "Days", &r.Days)
}

func (r *Rule) parseFilter(e *element) error {
	if e == nil {
		return nil
	} else if len(e.Children) > 1 {
		return errMalformed
	}
	e = cmp.Or(e.child("And"), e)
	r.Prefix = e.child("Prefix").text()
	for _, tag := range e.Children {
		key, value := tag.child("Key").text(), tag.child("Value").text()
		switch _, repeated := r.tags[key]; {
		case tag.XMLName.Local != "Tag":
		case key == "" || utf8.RuneCountInString(key) > maxTagKey || utf8.RuneCountInString(value) > maxTagValue:
			return apierr.BadRequest("InvalidRequest", "A tag's key must have 1 to %d characters, and its value at most %d.", maxTagKey, maxTagValue)
		case repeated:
			return apierr.BadRequest("InvalidRequest", "Duplicate Tag Keys are not allowed.")
		default:
			r.tags[key] = value
		}
	}
	err := cmp.Or(number(e, "ObjectSizeGreaterThan", 64, 0, &r.above), number(e, "ObjectSizeLessThan", 64, 1, &r.below))
	if err == nil && r.above >= r.below {
		return apierr.BadRequest("InvalidRequest", "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'.")
	}
	return err
}
