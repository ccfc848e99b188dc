package server

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"shoal-s3/internal/store"
)

// correct rewrites requests and responses where versitygw differs from S3 and package store can't make up for it. It
// runs after authentication.
func (r router) correct(c fiber.Ctx) error {
	// Strip "?versionId=null" from a copy's source. Every object has that version, and versitygw would treat the suffix
	// as part of the key when it matches policies.
	if source, found := strings.CutSuffix(c.Get(copySource), "?versionId=null"); found && source != "" {
		c.Request().Header.Set(copySource, strings.Clone(source))
	}
	if err := c.Next(); err != nil {
		return err
	}
	switch _, key := target(c); {
	case c.Method() == fiber.MethodGet && key != "" && hasParameter(c, "attributes") && c.Response().StatusCode() == http.StatusOK:
		completeAttributes(c)
	case c.Method() == fiber.MethodGet && hasParameter(c, "tagging") && c.Response().StatusCode() == http.StatusOK:
		return sortTags(c)
	case c.Method() == fiber.MethodPost && key == "" && hasParameter(c, "delete") && hadNoKeys(c):
		return r.fail(c, s3err.GetAPIError(s3err.ErrMalformedXML))
	}
	return nil
}

// hadNoKeys reports, judging by the response, whether a DeleteObjects request had a malformed body or listed no keys.
func hadNoKeys(c fiber.Ctx) bool {
	answer := c.Response().Body()
	if c.Response().StatusCode() != http.StatusOK {
		return bytes.Contains(answer, []byte("<Message>"+s3err.GetAPIError(s3err.ErrInvalidRequest).Description+"<"))
	}
	var document s3response.DeleteObjects
	return !bytes.Contains(answer, []byte("<Key>")) &&
		xml.Unmarshal(c.BodyRaw(), &document) == nil && len(document.Objects) == 0
}

// sortTags sorts the tags in a response by key, because versitygw lists them in a map's random order.
func sortTags(c fiber.Ctx) error {
	var document s3response.Tagging
	if xml.Unmarshal(c.Response().Body(), &document) != nil || len(document.TagSet.Tags) < 2 {
		return nil
	}
	slices.SortFunc(document.TagSet.Tags, func(a, b s3response.Tag) int { return strings.Compare(a.Key, b.Key) })
	sorted, err := xml.Marshal(document)
	if err == nil {
		c.Response().SetBodyString(xml.Header + string(sorted))
	}
	return err
}

// completeAttributes fixes versitygw's response to GetObjectAttributes, which has an obsolete date format and lacks the
// number of parts.
func completeAttributes(c fiber.Ctx) {
	if date, err := time.Parse(time.ANSIC, c.GetRespHeader(fiber.HeaderLastModified)); err == nil {
		c.Set(fiber.HeaderLastModified, date.Format(http.TimeFormat))
	}
	if count, ok := c.Locals(store.PartsCount{}).(int); ok {
		const parts = "<ObjectParts>"
		counted := fmt.Appendf(nil, "%s<PartsCount>%d</PartsCount>", parts, count)
		c.Response().SetBody(bytes.Replace(c.Response().Body(), []byte(parts), counted, 1))
	}
}
