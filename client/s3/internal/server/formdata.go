package server

import (
	"io"
	"math"
	"mime"
	"mime/multipart"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"shoal-s3/internal/apierr"
)

const (
	maxFormFields = 64 << 10 // limit on the bytes before the file, which are buffered before authentication
	maxFileName   = 1024
)

var (
	errMalformedForm = s3err.GetAPIError(s3err.ErrMalformedPOSTRequest)
	errLongFields    = apierr.BadRequest("MaxPostPreDataLengthExceeded", "The fields before the file exceed %d bytes.", maxFormFields)
)

// form is the multipart body of a browser's upload. Read yields the file, and returns io.EOF only if the whole body has
// arrived and is well formed. It replaces versitygw's parser, which treats fields after the file as file data.
type form struct {
	fields map[string]string // the fields before the file, by lower-case name, with ${filename} replaced

	body  io.Reader
	parts *multipart.Reader
	file  *multipart.Part
	err   error
}

// readForm parses the fields of a multipart form, and stops at the first byte of the file.
func readForm(c fiber.Ctx) (*form, error) {
	kind, parameters, err := mime.ParseMediaType(c.Get(fiber.HeaderContentType))
	if err != nil || kind != fiber.MIMEMultipartForm {
		return nil, s3err.GetPreconditionFailedErr(s3err.ConditionPostBucket)
	}
	stream, found := utils.ContextKeyBodyReader.Get(c).(io.Reader)
	if !found {
		return nil, errMalformedForm
	}
	limited := &io.LimitedReader{R: stream, N: maxFormFields}
	f := &form{fields: map[string]string{}, body: stream, parts: multipart.NewReader(limited, parameters["boundary"])}
	for f.file == nil && err == nil {
		err = f.readField()
	}
	if err == errMalformedForm && limited.N == 0 {
		err = errLongFields
	}
	limited.N = math.MaxInt64
	return f, err
}

func (f *form) readField() error {
	part, err := f.parts.NextRawPart()
	if err == io.EOF {
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgPOSTFileRequired, "0")
	} else if err != nil {
		return errMalformedForm
	}
	name, fileName := namesOf(part)
	if name == "" {
		return errMalformedForm
	}
	// The file is the field "file", or another part with a file name. Some libraries give every field a file name, so
	// that name does not count if it just repeats the field's, or if the field's begins with "x-".
	if name == "file" || fileName != "" && !strings.EqualFold(fileName, name) && !strings.HasPrefix(name, "x-") {
		f.file = part
		return f.expand(fileName)
	}
	value, err := io.ReadAll(part)
	if err != nil {
		return errMalformedForm
	}
	if earlier, repeated := f.fields[name]; repeated && strings.HasPrefix(name, metadataPrefix) {
		f.fields[name] = earlier + "," + string(value)
	} else {
		f.fields[name] = string(value)
	}
	return nil
}

func namesOf(part *multipart.Part) (field, file string) {
	_, parameters, _ := mime.ParseMediaType(part.Header.Get(fiber.HeaderContentDisposition))
	return strings.ToLower(part.FormName()), parameters["filename"]
}

func (f *form) expand(fileName string) error {
	if fileName = fileName[strings.LastIndexAny(fileName, `/\`)+1:]; len(fileName) > maxFileName {
		return s3err.GetKeyTooLongErr(int64(len(fileName)), maxFileName)
	}
	const variable = "${filename}"
	added := 0
	for name, value := range f.fields {
		if added += strings.Count(value, variable) * len(fileName); added > maxFormFields {
			return errLongFields
		}
		f.fields[name] = strings.ReplaceAll(value, variable, fileName)
	}
	return nil
}

// Read reads from the form's file. It loops until space is full, because a multipart.Part yields only 4 KiB at a time.
func (f *form) Read(space []byte) (filled int, _ error) {
	for n := 0; filled < len(space) && f.err == nil; filled += n {
		if n, f.err = f.file.Read(space[filled:]); f.err == io.EOF {
			f.err = f.skipRest()
		} else if f.err != nil {
			f.err = errMalformedForm
		}
	}
	return filled, f.err
}

// skipRest discards the body after the file. It returns io.EOF if that rest is well formed and has no second file.
func (f *form) skipRest() error {
	for {
		part, err := f.parts.NextRawPart()
		if err == io.EOF {
			break
		} else if err != nil {
			return errMalformedForm
		} else if name, _ := namesOf(part); name == "file" {
			return s3err.GetInvalidArgumentErr(s3err.InvalidArgPOSTFileRequired, "2")
		}
	}
	if _, err := io.Copy(io.Discard, f.body); err != nil {
		return err
	}
	return io.EOF
}
