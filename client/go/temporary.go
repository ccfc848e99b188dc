package shoal

import (
	"crypto/rand"
	"encoding/hex"
	"os"
	"strings"
)

// CreateTemp creates a new file in `dir` ("" is the root) with mode 0600, open for reading and writing. Its name is
// `pattern` with random hex digits in place of the last "*", or appended if there is none.
func (f *FS) CreateTemp(dir, pattern string) (*File, error) {
	name, err := randomName(dir, pattern)
	if err != nil {
		return nil, pathError("createtemp", pattern, err)
	}
	return f.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
}

// MkdirTemp makes a directory as CreateTemp does a file, with the permissions 0700, and gives its name.
func (f *FS) MkdirTemp(dir, pattern string) (string, error) {
	name, err := randomName(dir, pattern)
	if err != nil {
		return "", pathError("mkdirtemp", pattern, err)
	}
	if err := f.Mkdir(name, 0o700); err != nil {
		return "", err
	}
	return name, nil
}

// randomName fills the pattern with 80 random bits, enough that callers need not retry after a collision.
func randomName(dir, pattern string) (string, error) {
	if strings.Contains(pattern, "/") {
		return "", invalid("the pattern has a slash")
	}
	var random [10]byte
	if _, err := rand.Read(random[:]); err != nil {
		return "", err
	}
	before, after := pattern, ""
	if star := strings.LastIndexByte(pattern, '*'); star >= 0 {
		before, after = pattern[:star], pattern[star+1:]
	}
	if dir != "" && dir != "." {
		before = dir + "/" + before
	}
	return before + hex.EncodeToString(random[:]) + after, nil
}
