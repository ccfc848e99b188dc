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

// Through .snapshots, readers would reach deleted objects, and evade policies that deny a prefix.
func isReserved(name string) bool { return name == files.Hidden || name == ".snapshots" }

func isDirKey(key string) bool { return strings.HasSuffix(key, "/") }

// pathOf refuses keys that no path can be. It never cleans one, since two keys would then share a file.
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

// NormalizeObjectKey lets policies see the key as it is used.
func (*Store) NormalizeObjectKey(_, key string) string { return key }

func parentOf(name string) string { return path.Dir(strings.TrimSuffix(name, "/")) }

func isBucket(name string) bool { return !strings.Contains(name, "/") }

// Without versioning, every object has the version "null".
func checkVersion(version string) error {
	if version != "" && version != "null" {
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgVersionId, version)
	}
	return nil
}
