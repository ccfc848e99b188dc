// Package volume has what controller and node plugin must agree on: ids, paths, capabilities and mount options.
// Paths are in io/fs form, relative to the directory that the client key has as its root.
package volume

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Kind is the first word of an id.
type Kind string

const (
	Dynamic  Kind = "volume"
	Snapshot Kind = "snapshot"
)

// MaxDirectoryBytes keeps ids within the 128 bytes that CSI allows.
const MaxDirectoryBytes = 64

var (
	plainName  = regexp.MustCompile(`^[a-zA-Z0-9][-._a-zA-Z0-9]{0,51}$`)
	hashedName = regexp.MustCompile(`^_[0-9a-f]{32}$`)
)

// ID names a volume or snapshot that the driver has made.
type ID struct {
	Kind      Kind
	Directory string // the parent directory, as set in the StorageClass
	Name      string
}

// NewID returns the ID for any name. A name that is unsuitable as a file name is replaced by its hash.
func NewID(kind Kind, directory, name string) ID {
	if !plainName.MatchString(name) {
		name = "_" + Hash(name)
	}
	return ID{kind, directory, name}
}

// ParseID is the inverse of ID.String. It returns false if text is not a valid id of that kind.
func ParseID(kind Kind, text string) (ID, bool) {
	rest, ok := strings.CutPrefix(text, string(kind)+":/")
	id := ID{kind, path.Dir(rest), path.Base(rest)}
	return id, ok && validPath(rest) && (plainName.MatchString(id.Name) || hashedName.MatchString(id.Name))
}

func (id ID) String() string { return string(id.Kind) + ":/" + id.Home() }

// Home is the directory with a volume's quota, snapshots and record. Pods can't reach it.
func (id ID) Home() string { return path.Join(id.Directory, id.Name) }

// Data is the directory that pods see.
func (id ID) Data() string { return id.Home() + "/data" }

// DataAt returns the path of the volume's data directory inside the named snapshot.
func (id ID) DataAt(snapshot string) string { return id.Home() + "/.snapshots/" + snapshot + "/data" }

// Marker returns the path of the file whose presence means that the volume exists. It is created after the rest of the
// volume, and removed before it.
func (id ID) Marker() string { return id.Home() + "/complete" }

// Location is where a dynamic or static volume is.
type Location struct {
	Data   string
	Marker string // a path that exists only if the volume does; for a static volume, Data itself
}

// Locate finds a volume by its handle and attributes.
func Locate(handle string, attributes map[string]string) (Location, error) {
	for name := range attributes {
		if name != "path" && !strings.Contains(name, "/") { // those with a prefix come from Kubernetes
			return Location{}, Invalid("the volume attribute %q is unknown: the only one is 'path'", name)
		}
	}
	id, dynamic := ParseID(Dynamic, handle)
	text, static := attributes["path"]
	switch {
	case dynamic && static:
		return Location{}, Invalid("%q is the handle of a dynamic volume: choose another, or remove the attribute 'path'", handle)
	case dynamic:
		return Location{id.Data(), id.Marker()}, nil
	case !static:
		return Location{}, status.Errorf(codes.NotFound, "there is no volume %q; a static one needs the attribute 'path'", handle)
	}
	data, ok := ParsePath(text)
	if !ok {
		return Location{}, Invalid("the attribute 'path' is %q: write it as /a/b, from the root of the key", text)
	}
	return Location{data, data}, nil
}

// ParsePath converts an absolute path to io/fs form. It returns false if the path is relative or has "." or "..".
func ParsePath(text string) (string, bool) {
	if text == "/" {
		return ".", true
	}
	rest, absolute := strings.CutPrefix(strings.TrimSuffix(text, "/"), "/")
	return rest, absolute && validPath(rest)
}

func validPath(name string) bool { return fs.ValidPath(name) && !strings.ContainsRune(name, 0) }

// Hash returns the first half of text's SHA-256, as 32 hexadecimal digits.
func Hash(text string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(text))) }

// Invalid is the error for a wrong request.
func Invalid(format string, values ...any) error {
	return status.Errorf(codes.InvalidArgument, format, values...)
}
