package server

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"shoal-s3/internal/store"
)

// correct brings versitygw in line with S3 where the store can't. It follows authentication.
func (r router) correct(c fiber.Ctx) error {
	// Every object has this version. versitygw would match policies against a key with the suffix.
	if source, found := strings.CutSuffix(c.Get(copySource), "?versionId=null"); found && source != "" {
		c.Request().Header.Set(copySource, strings.Clone(source))
	}
	if err := c.Next(); err != nil || c.Response().StatusCode() != http.StatusOK {
		return err
	}
	switch _, key := target(c); {
	case c.Method() == fiber.MethodGet && key != "" && hasParameter(c, "attributes"):
		completeAttributes(c)
	case c.Method() == fiber.MethodPost && key == "" && hasParameter(c, "delete") && deletesNothing(c):
		return r.fail(c, s3err.GetAPIError(s3err.ErrMalformedXML))
	}
	return nil
}

func deletesNothing(c fiber.Ctx) bool {
	var document s3response.DeleteObjects
	return !bytes.Contains(c.Response().Body(), []byte("<Key>")) &&
		xml.Unmarshal(c.BodyRaw(), &document) == nil && len(document.Objects) == 0
}

// versitygw's answer to GetObjectAttributes has an obsolete form of date, and no field for the number of parts.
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
