package server

import (
	"bufio"
	"bytes"
	"io"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/s3api/utils"

	"shoal-s3/internal/apierr"
)

// liftQuery copies query parameters such as x-amz-acl into headers, because presigned URLs carry their headers in the
// query. That is safe with signature version 4, which signs the whole query. It must run after authentication, and
// before routing and authorization.
func liftQuery(c fiber.Ctx) error {
	changes, lifted := !fiber.IsMethodSafe(c.Method()), map[string]string{}
	for parameter, value := range c.RequestCtx().QueryArgs().All() {
		name := strings.ToLower(string(parameter))
		if !isObjectHeader(name) || !changes && !strings.HasPrefix(name, "x-amz-") {
			continue
		} else if earlier, repeated := lifted[name]; !repeated {
			lifted[name] = string(value)
		} else if earlier != string(value) { // the signature does not cover the order of repeated values
			return apierr.BadRequest("InvalidArgument", "The query has several values for %s.", name)
		}
	}
	if len(lifted) > 0 && strings.HasPrefix(c.Get(fiber.HeaderAuthorization), "AWS ") {
		return apierr.BadRequest("InvalidArgument", "Signature version 2 does not cover headers in the query. Send them as headers.")
	}
	if carriesObject(c) {
		dropEmptyChecksum(lifted)
	}
	header := &c.Request().Header
	for name, value := range lifted {
		if err := checkHeaderSyntax(name, value); err != nil {
			return err
		} else if sent := c.Get(name); sent != "" && sent != value && strings.HasPrefix(name, "x-amz-") {
			return apierr.BadRequest("InvalidArgument", "The query and the headers have different values for %s.", name)
		}
		header.Del(name)
		header.Set(name, value)
	}
	if changes && slices.ContainsFunc(header.PeekKeys(), isMetadata) && (len(lifted) > 0 || c.Get(fiber.HeaderAuthorization) == "") {
		return reparse(header)
	}
	return nil
}

func isMetadata(name []byte) bool {
	return bytes.HasPrefix(bytes.ToLower(name), []byte(metadataPrefix))
}

// dropEmptyChecksum removes the checksum that the JavaScript SDK puts into a presigned URL by default, and keeps only
// its algorithm. The SDK has no body when it signs, so that checksum is of zero bytes and would not match the upload.
func dropEmptyChecksum(lifted map[string]string) {
	const chosen = "x-amz-sdk-checksum-algorithm"
	algorithm := strings.ToLower(lifted[chosen])
	empty, err := utils.NewHashReader(strings.NewReader(""), "", utils.HashType(algorithm))
	if algorithm == "" || err != nil {
		return
	}
	io.Copy(io.Discard, empty)
	if name := "x-amz-checksum-" + algorithm; lifted[name] == empty.Sum() || lifted[name] == "" {
		delete(lifted, name)
		delete(lifted, chosen)
		lifted["x-amz-checksum-algorithm"] = algorithm
	}
}

// reparse serializes the headers and parses them again. versitygw reads object metadata from the raw header text, and
// would otherwise miss headers that were set later.
func reparse(header *fasthttp.RequestHeader) error {
	for name, value := range header.All() { // a line break in a value could inject another header
		if err := checkHeaderSyntax(string(name), string(value)); err != nil {
			return err
		}
	}
	header.SetNoDefaultContentType(true)
	text := header.Header()
	*header = fasthttp.RequestHeader{} // new buffers, since fiber's strings point into the old ones
	return header.Read(bufio.NewReaderSize(bytes.NewReader(text), len(text)))
}
