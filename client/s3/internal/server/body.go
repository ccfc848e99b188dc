package server

import (
	"io"
	"net"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

const (
	maxSilence = 2 * time.Minute // within a request
	// Most clients look for an answer only when they have sent everything. If the connection closed before that, they
	// would retry instead of reporting QuotaExceeded. Strangers get less patience.
	maxDiscarded, maxDiscardedUnsigned = 5 << 30, 16 << 20
)

// body is that of a request. Unlike fasthttp's stream, it can be read again after its end.
type body struct {
	stream     io.Reader
	connection net.Conn
	used       bool
	missing    int // of the announced length
	err        error
}

func watchBody(c fiber.Ctx) *body {
	b := &body{stream: c.Request().BodyStream(), connection: c.RequestCtx().Conn(), missing: c.Request().Header.ContentLength()}
	b.connection.SetReadDeadline(time.Time{}) // that of the headers
	if b.stream != nil {
		utils.ContextKeyBodyReader.Set(c, b)
	}
	return b
}

func (b *body) Read(space []byte) (n int, err error) {
	if b.err == nil {
		b.used = true
		b.connection.SetReadDeadline(time.Now().Add(maxSilence))
		n, b.err = b.stream.Read(space)
		if b.missing -= n; b.err != nil && (b.err != io.EOF || b.missing > 0) {
			b.err = s3err.GetAPIError(s3err.ErrIncompleteBody)
		}
	}
	return n, b.err
}

// finish keeps what is left of the body from being taken for the next request.
func (b *body) finish(c fiber.Ctx) {
	if c.Request().BodyStream() == nil {
		return
	}
	// versitygw reads anonymous uploads straight from the stream, so a chunked one may be at its end.
	bypassed := !b.used && utils.ContextKeyPublicBucket.IsSet(c)
	if length := c.Request().Header.ContentLength(); b.missing <= 0 && (length == 0 || length < -1) {
		b.err = io.EOF
	} else if length > 0 || !bypassed {
		limit := int64(maxDiscardedUnsigned)
		if utils.ContextKeyAuthenticated.IsSet(c) || utils.ContextKeyPublicBucket.IsSet(c) {
			limit = maxDiscarded
		}
		io.CopyN(io.Discard, b, limit)
	}
	b.connection.SetReadDeadline(time.Time{})
	if b.err != io.EOF {
		c.Response().SetConnectionClose()
	}
}
