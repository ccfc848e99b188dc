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
	madeAttr   = recordAttr + ".made"  // on directories that S3 made: where it did
)

// record is what S3 knows of an object, a part or an upload. It is one attribute, since each costs a round trip.
type record struct {
	content
	headers
	metadata, tags map[string]string
	class          string // of storage; empty for STANDARD
	key            string // of an upload
	home           string // of an upload: the inode of its directory, which tells it from a copy
	renewed        string // see renew
}

// content describes bytes, and holds only while the file has this stamp.
type content struct {
	stamp    string
	etag     string
	checksum checksum
	upload   string // the id of the multipart upload that made the object
}

func (c content) bytes() int {
	const headers = 100 // of its strings
	return headers + len(c.stamp) + len(c.etag) + len(c.upload) + len(c.checksum.algorithm) + len(c.checksum.kind) + len(c.checksum.value)
}

type headers struct{ contentType, encoding, disposition, language, cacheControl, expires, redirect string }

func newHeaders(contentType, encoding, disposition, language, cacheControl, expires, redirect *string) headers {
	text := aws.ToString
	// aws-chunked describes the request, not the object.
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

// A query string keeps any bytes, which JSON would not.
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

// decode takes the results of getxattr. A file without the attribute has an empty record.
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
		if badName != nil || badValue != nil { // users of mounts can store anything here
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

// renew dates an object that is copied onto itself. A new mtime would void its ETag until the record had followed.
func (r *record) renew(info fs.FileInfo, now time.Time) {
	r.renewed = fmt.Sprintf("%s@%d", stampOf(info), now.Unix())
}

// dateOf is the file's mtime, unless the object was renewed and the file has not changed since.
func (r *record) dateOf(info fs.FileInfo) time.Time {
	if stamp, date, found := strings.Cut(r.renewed, "@"); found && stamp == stampOf(info) {
		if seconds, err := strconv.ParseInt(date, 10, 64); err == nil {
			return time.Unix(seconds, 0)
		}
	}
	return info.ModTime()
}

// seal makes a file's data durable, and attaches the record. The mtime is final only after the sync.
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

// derivedContent is for files that a mount has written. Clients take an ETag without a dash for an MD5.
func derivedContent(info fs.FileInfo) content {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d.%s", files.Stat(info).Ino, stampOf(info)))
	return content{etag: fmt.Sprintf(`"%x-1"`, sum[:16])}
}
