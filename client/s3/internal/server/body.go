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
	maxSilence = 2 * time.Minute // the longest wait for more bytes of a request
	// The most bytes of an unread body that are read and discarded before answering. Most clients read the answer only
	// after sending everything, and if the connection closed earlier they would retry instead of reporting an error
	// such as QuotaExceeded. The lower limit is for requests that neither a signature nor public access admits.
	maxDiscarded, maxDiscardedUnsigned = 5 << 30, 16 << 20
	// The most bytes in a body that is not object data, with and without a signature. Such a body is kept in memory.
	maxDocument, maxDocumentUnsigned = 16 << 20, 256 << 10

	chunked = -1 // the ContentLength that fasthttp reports for a chunked body
)

// body reads a request's body with a timeout. Unlike fasthttp's stream, it is safe to call Read again after the end.
type body struct {
	stream     io.Reader
	connection net.Conn
	used       bool
	missing    int // bytes of the Content-Length that have not been read yet
	err        error
}

func watchBody(c fiber.Ctx) *body {
	b := &body{stream: c.Request().BodyStream(), connection: c.RequestCtx().Conn(), missing: c.Request().Header.ContentLength()}
	b.connection.SetReadDeadline(time.Time{}) // clears the deadline that was set for reading the headers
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

// limitDocument refuses a body that is too long, unless it is object data. Call it before c.BodyRaw, which reads a body
// of any length into memory.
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

// limitSignedDocument runs limitDocument with the higher limit for signed requests. Call it when the signature is
// verified, but the body has not yet been compared with its hash.
func limitSignedDocument(c fiber.Ctx) error {
	utils.ContextKeyAuthenticated.Set(c, true) // stays set after an error, so that the client can finish sending
	err := limitDocument(c)
	if err == nil {
		utils.ContextKeyAuthenticated.Delete(c)
	}
	return err
}

// finish discards the unread rest of the body, or else closes the connection, so that those bytes are not parsed as the
// next request.
func (b *body) finish(c fiber.Ctx) {
	if c.Request().BodyStream() == nil {
		return
	}
	// versitygw may read an anonymous upload directly from fasthttp's stream, bypassing b. A chunked stream may then be
	// at its end already, and must not be read again.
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
