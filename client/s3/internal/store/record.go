package store

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/pkg/xattr"

	"shoal-s3/internal/files"
)

const (
	recordAttr = "user.shoal.s3"
	partsAttr  = recordAttr + ".parts" // the sizes of an object's parts, as varints
	madeAttr   = recordAttr + ".made"  // on directories that the gateway made: a hash of their original path
)

// record is the S3 metadata of an object, a part or a multipart upload. It is stored in a single extended attribute,
// since each attribute costs a round trip.
type record struct {
	content
	headers
	metadata, tags map[string]string
	class          string // the storage class; empty for STANDARD
	key            string // uploads only: the key of the future object
	home           string // uploads only: the inode number of the upload's directory, to detect a copied one
	renewed        string // the file's size and mtime, and the date of a copy onto itself; see renew
}

// content is the metadata that depends on a file's bytes. For an object's file, it is valid only while the file's size
// and mtime match stamp.
type content struct {
	stamp    string
	etag     string
	checksum checksum
	upload   string // the id of the multipart upload that made the object
}

func (c content) bytes() int {
	const headers = 100 // approximate bytes of the Go string headers
	return headers + len(c.stamp) + len(c.etag) + len(c.upload) + len(c.checksum.algorithm) + len(c.checksum.kind) + len(c.checksum.value)
}

type headers struct{ contentType, encoding, disposition, language, cacheControl, expires, redirect string }

func newHeaders(contentType, encoding, disposition, language, cacheControl, expires, redirect *string) headers {
	text := aws.ToString
	// Don't store the content encoding aws-chunked: it describes how the request was sent, not the object.
	encodings := slices.DeleteFunc(strings.Split(text(encoding), ","), func(one string) bool {
		return strings.TrimSpace(one) == "aws-chunked"
	})
	return headers{
		text(contentType), strings.TrimSpace(strings.Join(encodings, ",")), text(disposition), text(language),
		text(cacheControl), text(expires), text(redirect),
	}
}

type field struct {
	name  string
	value *string
}

func (r *record) fields() [17]field {
	return [17]field{
		{"stamp", &r.stamp}, {"etag", &r.etag}, {"upload", &r.upload}, {"key", &r.key},
		{"algorithm", (*string)(&r.checksum.algorithm)}, {"kind", (*string)(&r.checksum.kind)}, {"sum", &r.checksum.value},
		{"type", &r.contentType}, {"encoding", &r.encoding}, {"disposition", &r.disposition}, {"language", &r.language},
		{"cache", &r.cacheControl}, {"expires", &r.expires}, {"redirect", &r.redirect}, {"class", &r.class},
		{"renewed", &r.renewed}, {"home", &r.home},
	}
}

// encode serializes the record as a URL query string, which preserves arbitrary bytes, unlike JSON.
func (r *record) encode() []byte {
	values := url.Values{}
	for _, field := range r.fields() {
		if *field.value != "" {
			values.Set(field.name, *field.value)
		}
	}
	for name, value := range r.metadata {
		values.Set("meta."+name, value)
	}
	for name, value := range r.tags {
		values.Set("tag."+name, value)
	}
	return []byte(values.Encode())
}

// decode parses a record from the results of getxattr. A file without the attribute has an empty record.
func decode(data []byte, err error) (record, error) {
	if errors.Is(err, xattr.ENOATTR) {
		return record{}, nil
	}
	r := record{metadata: map[string]string{}, tags: map[string]string{}}
	fields := r.fields()
	for pair := range bytes.SplitSeq(data, []byte("&")) {
		escapedName, escapedValue, _ := bytes.Cut(pair, []byte("="))
		name, badName := url.QueryUnescape(string(escapedName))
		value, badValue := url.QueryUnescape(string(escapedValue))
		if badName != nil || badValue != nil { // skip it: users of mounts can put anything into this attribute
			continue
		}
		if at := slices.IndexFunc(fields[:], func(one field) bool { return one.name == name }); at >= 0 {
			*fields[at].value = value
		} else if rest, found := strings.CutPrefix(name, "meta."); found {
			r.metadata[rest] = value
		} else if rest, found := strings.CutPrefix(name, "tag."); found {
			r.tags[rest] = value
		}
	}
	return r, err
}

func (r *record) write(file *os.File) error { return xattr.FSet(file, recordAttr, r.encode()) }

func stampOf(info fs.FileInfo) string {
	return fmt.Sprintf("%d.%d", info.Size(), info.ModTime().UnixNano())
}

// renew records a new date for an object that is copied onto itself. Setting the file's mtime instead would invalidate
// the stored ETag until the record was updated too.
func (r *record) renew(info fs.FileInfo, now time.Time) {
	r.renewed = fmt.Sprintf("%s@%d", stampOf(info), now.Unix())
}

// dateOf returns the object's date: the file's mtime, or the date of a copy onto itself if the file has not changed
// since that copy.
func (r *record) dateOf(info fs.FileInfo) time.Time {
	if stamp, date, found := strings.Cut(r.renewed, "@"); found && stamp == stampOf(info) {
		if seconds, err := strconv.ParseInt(date, 10, 64); err == nil {
			return time.Unix(seconds, 0)
		}
	}
	return info.ModTime()
}

// seal syncs the file's data, and then stores the record on it with the file's size and mtime. The sync comes first
// because the mtime is final only after it.
func (r *record) seal(file *os.File) (modified time.Time, err error) {
	if err := file.Sync(); err != nil {
		return modified, err
	}
	info, err := file.Stat()
	if err != nil {
		return modified, err
	}
	r.stamp = stampOf(info)
	return info.ModTime(), r.write(file)
}

// derivedContent makes up an ETag from the inode number, size and mtime of a file that was written through a mount. It
// ends in "-1", because clients take an ETag without a dash for an MD5 of the data.
func derivedContent(info fs.FileInfo) content {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d.%s", files.Stat(info).Ino, stampOf(info)))
	return content{etag: fmt.Sprintf(`"%x-1"`, sum[:16])}
}
