package server

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
	"shoal-s3/internal/store"
)

// handle surrounds every request.
func (s *Server) handle(c fiber.Ctx) error {
	defer s.monitor.begin(c)()
	defer watchBody(c).finish(c)
	if feature := unsupported(c); feature != "" {
		return refuse(c, store.NotImplemented(feature))
	}
	failedBefore := files.FailedSyncs.Load()
	if err := c.Next(); err != nil {
		return err
	}
	// The one place that makes a success durable, so that no operation can forget to.
	if !fiber.IsMethodSafe(c.Method()) && c.Response().StatusCode() < http.StatusBadRequest {
		if err := files.SyncMetadata(); err != nil || files.FailedSyncs.Load() != failedBefore {
			return refuse(c, store.Translate(cmp.Or(err, error(unix.EIO))))
		}
	}
	return nil
}

func refuse(c fiber.Ctx, err s3err.S3Error) error {
	c.Response().Reset()
	c.Response().Header.SetContentType(fiber.MIMEApplicationXML)
	return c.Status(err.StatusCode()).Send(err.XMLBody(utils.EnsureRequestIDs(c)))
}

var unsupportedSettings = map[string]string{
	"versioning": "versioning", "object-lock": "object lock", "retention": "object lock", "legal-hold": "object lock",
	"website": "websites", "renameObject": "renaming objects",
}

// unsupported names a feature that the request wants, and that versitygw would ignore or pretend to have.
func unsupported(c fiber.Ctx) string {
	for header, value := range c.Request().Header.All() {
		switch name := strings.ToLower(string(header)); {
		case strings.HasPrefix(name, "x-amz-server-side-encryption"):
			return "server-side encryption"
		case strings.HasPrefix(name, "x-amz-object-lock-"),
			name == "x-amz-bucket-object-lock-enabled" && strings.EqualFold(string(value), "true"):
			return "object lock"
		case name == "x-amz-write-offset-bytes":
			return "appending to objects"
		}
	}
	if c.Method() == http.MethodPut {
		for name := range c.RequestCtx().QueryArgs().All() {
			if feature := unsupportedSettings[string(name)]; feature != "" {
				return feature
			}
		}
	}
	return ""
}
