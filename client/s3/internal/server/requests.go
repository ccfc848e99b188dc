package server

import (
	"cmp"
	"net/http"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
	"shoal-s3/internal/store"
)

// handle is the gateway's outermost middleware. It keeps metrics, resolves the host name, refuses unsupported features,
// and syncs changes before the response is sent.
func (s *Server) handle(c fiber.Ctx) error {
	defer s.monitor.begin(c)()
	defer watchBody(c).finish(c)
	if err := s.hosts.resolve(c); err != nil {
		return refuse(c, err)
	}
	if feature := unsupported(c); feature != "" {
		return refuse(c, store.NotImplemented(feature))
	}
	failedBefore := files.FailedSyncs.Load()
	if err := c.Next(); err != nil {
		return err
	}
	correctLocation(c)
	// Sync the metadata before any successful change is acknowledged. Doing it here means that no operation can forget
	// to.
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
