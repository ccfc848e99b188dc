package store

import (
	"path"
	"strings"
	"unicode/utf8"

	"github.com/versity/versitygw/s3err"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/apierr"
	"shoal-s3/internal/files"
)

const maxKeyBytes = 1024

// isReserved reports whether keys may not contain this path component. Through .snapshots, readers could reach deleted
// objects, and evade policies that deny a prefix.
func isReserved(name string) bool { return name == files.Hidden || name == ".snapshots" }

func isDirKey(key string) bool { return strings.HasSuffix(key, "/") }

// pathOf returns the file path for a key, or an error if the key is not a valid path. It never normalizes a key, since
// two keys would then share a file.
func pathOf(bucket, key string) (string, error) {
	invalid := func(why string) (string, error) {
		return "", apierr.BadRequest("InvalidArgument", "The key %q cannot be a file's path: %s.", key, why)
	}
	if len(key) > maxKeyBytes {
		return "", s3err.GetKeyTooLongErr(int64(len(key)), maxKeyBytes)
	}
	if !utf8.ValidString(key) || strings.Contains(key, "\x00") {
		return invalid("it must be UTF-8 without NUL")
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(key, "/"), "/") {
		switch {
		case name == "":
			return invalid("it begins with a slash, or has two in a row")
		case name == "." || name == ".." || isReserved(name):
			return invalid("the name " + name + " is reserved")
		case len(name) > unix.NAME_MAX:
			return "", apierr.BadRequest("KeyTooLongError", "A key can have at most 255 bytes between slashes.")
		}
	}
	return bucket + "/" + key, nil
}

// NormalizeObjectKey returns the key unchanged, so that policies are checked against the same key that the store uses.
func (*Store) NormalizeObjectKey(_, key string) string { return key }

func parentOf(name string) string { return path.Dir(strings.TrimSuffix(name, "/")) }

func isBucket(name string) bool { return !strings.Contains(name, "/") }

// checkVersion refuses any version id except "null", which every object has in a bucket without versioning.
func checkVersion(version string) error {
	if version != "" && version != "null" {
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgVersionId, version)
	}
	return nil
}
