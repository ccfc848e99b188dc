package server

import (
	"io"
	"net"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"shoal-s3/internal/apierr"
)

const (
	maxSilence = 2 * time.Minute // within a request
	// Most clients look for an answer only when they have sent everything. If the connection closed before that, they
	// would retry instead of reporting QuotaExceeded. Strangers get less timeout.
	maxDiscarded, maxDiscardedUnsigned = 5 << 30, 16 << 20
	// A body that is no object is kept in memory.
	maxDocument, maxDocumentUnsigned = 16 << 20, 256 << 10

	chunked = -1 // fasthttp's length of such a body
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

// limitDocument must precede any c.BodyRaw, which reads any amount into memory.
func limitDocument(c fiber.Ctx) error {
	stream, found := utils.ContextKeyBodyReader.Get(c).(io.Reader)
	if !found || c.Request().BodyStream() == nil || carriesObject(c) {
		return nil
	}
	length, limit := c.Request().Header.ContentLength(), maxDocumentUnsigned
	if utils.ContextKeyAuthenticated.IsSet(c) {
		limit = maxDocument
	}
	if length == chunked {
		document, err := io.ReadAll(io.LimitReader(stream, int64(limit)+1))
		if err != nil {
			return err
		} else if length = len(document); length <= limit {
			c.Request().SetBodyRaw(document)
		}
	}
	if length > limit {
		return apierr.BadRequest("MaxMessageLengthExceeded", "The body of this request can have at most %d bytes.", limit)
	}
	return nil
}

// limitSignedDocument is for a request whose signature is good, and whose body has yet to be compared with its hash.
func limitSignedDocument(c fiber.Ctx) error {
	utils.ContextKeyAuthenticated.Set(c, true) // it stays after an error, so that the client can finish sending
	err := limitDocument(c)
	if err == nil {
		utils.ContextKeyAuthenticated.Delete(c)
	}
	return err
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
