package shoal

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sort"
	"strings"
	"syscall"
	"time"
)

// system has the calls that package os and Shoal's FS share, so that a test can run them on both and compare.
type system interface {
	open(name string, flags int, mode fs.FileMode) (openFile, error)
	Stat(name string) (fs.FileInfo, error)
	Lstat(name string) (fs.FileInfo, error)
	ReadFile(name string) ([]byte, error)
	WriteFile(name string, data []byte, mode fs.FileMode) error
	ReadDir(name string) ([]fs.DirEntry, error)
	Mkdir(name string, mode fs.FileMode) error
	MkdirAll(name string, mode fs.FileMode) error
	Remove(name string) error
	RemoveAll(name string) error
	Rename(from, to string) error
	Link(from, to string) error
	Symlink(target, name string) error
	Readlink(name string) (string, error)
	Chmod(name string, mode fs.FileMode) error
	Chtimes(name string, accessed, modified time.Time) error
	Truncate(name string, size int64) error
	Getxattr(name, attribute string) ([]byte, error)
	Setxattr(name, attribute string, value []byte, flags int) error
	Listxattr(name string) ([]string, error)
	Removexattr(name, attribute string) error
}

// openFile has the methods that os.File and Shoal's File share.
type openFile interface {
	fs.ReadDirFile
	io.WriteSeeker
	io.ReaderAt
	io.WriterAt
	io.StringWriter
	Readdir(n int) ([]fs.FileInfo, error)
	Readdirnames(n int) ([]string, error)
	Truncate(size int64) error
	Sync() error
}

type cluster struct{ *FS }

func (c cluster) open(name string, flags int, mode fs.FileMode) (openFile, error) {
	return c.OpenFile(name, flags, mode)
}

// local implements system with package os. Its value is the path of a local directory, ending in a slash.
type local string

func (l local) at(name string) string { return string(l) + name }

func (l local) open(name string, flags int, mode fs.FileMode) (openFile, error) {
	return os.OpenFile(l.at(name), flags, mode)
}

func (l local) Stat(n string) (fs.FileInfo, error)                { return os.Stat(l.at(n)) }
func (l local) Lstat(n string) (fs.FileInfo, error)               { return os.Lstat(l.at(n)) }
func (l local) ReadFile(n string) ([]byte, error)                 { return os.ReadFile(l.at(n)) }
func (l local) WriteFile(n string, d []byte, m fs.FileMode) error { return os.WriteFile(l.at(n), d, m) }
func (l local) ReadDir(n string) ([]fs.DirEntry, error)           { return os.ReadDir(l.at(n)) }
func (l local) Mkdir(n string, m fs.FileMode) error               { return os.Mkdir(l.at(n), m) }
func (l local) MkdirAll(n string, m fs.FileMode) error            { return os.MkdirAll(l.at(n), m) }
func (l local) Remove(n string) error                             { return os.Remove(l.at(n)) }
func (l local) RemoveAll(n string) error                          { return os.RemoveAll(l.at(n)) }
func (l local) Rename(from, to string) error                      { return os.Rename(l.at(from), l.at(to)) }
func (l local) Link(from, to string) error                        { return os.Link(l.at(from), l.at(to)) }
func (l local) Chmod(n string, m fs.FileMode) error               { return os.Chmod(l.at(n), m) }
func (l local) Chtimes(n string, a, m time.Time) error            { return os.Chtimes(l.at(n), a, m) }
func (l local) Truncate(n string, size int64) error               { return os.Truncate(l.at(n), size) }

// Symlink makes an absolute target relative to the local directory, which stands for Shoal's root. It converts the
// LinkError of package os to a PathError, which is what Shoal's FS returns.
func (l local) Symlink(target, name string) error {
	if strings.HasPrefix(target, "/") {
		target = l.at(target[1:])
	}
	return asPathError(errors.Unwrap(os.Symlink(target, l.at(name))))
}

func (l local) Readlink(name string) (string, error) {
	target, err := os.Readlink(l.at(name))
	return strings.Replace(target, string(l), "/", 1), err
}

func asPathError(err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Err: err}
}

func (l local) Getxattr(name, attribute string) ([]byte, error) {
	value := make([]byte, 1000)
	size, err := syscall.Getxattr(l.at(name), attribute, value)
	if err != nil {
		return nil, asPathError(err)
	}
	return value[:size], nil
}

func (l local) Setxattr(name, attribute string, value []byte, flags int) error {
	return asPathError(syscall.Setxattr(l.at(name), attribute, value, flags))
}

func (l local) Listxattr(name string) (names []string, err error) {
	list := make([]byte, 4000)
	size, err := syscall.Listxattr(l.at(name), list)
	if err != nil {
		return nil, asPathError(err)
	}
	for _, attribute := range strings.Split(string(list[:size]), "\x00") {
		if strings.HasPrefix(attribute, "user.") { // skip security labels that the machine may add
			names = append(names, attribute)
		}
	}
	return names, nil
}

func (l local) Removexattr(name, attribute string) error {
	return asPathError(syscall.Removexattr(l.at(name), attribute))
}

// describeError formats what a program can test about an error, such as its type and errno, but not its message.
func describeError(err error) string {
	var number syscall.Errno
	if !errors.As(err, &number) {
		return fmt.Sprintf("error (EOF %v, closed %v)", err == io.EOF, errors.Is(err, fs.ErrClosed))
	}
	return fmt.Sprintf("%T %q (%v %v %v)", err, number, os.IsNotExist(err), os.IsExist(err), os.IsPermission(err))
}

// A modification time before this must have been set with Chtimes. Only such times are compared, since the others
// differ between Shoal and the local disk.
var recently = time.Now().Add(-24 * time.Hour)

func describeInfo(info fs.FileInfo) string {
	text := fmt.Sprintf("%q %v", info.Name(), info.Mode())
	if info.ModTime().Before(recently) {
		text += fmt.Sprint(" of ", info.ModTime().UnixNano())
	}
	if !info.Mode().IsRegular() {
		return text
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return fmt.Sprint(text, " size ", info.Size(), " links ", stat.Nlink)
	}
	return fmt.Sprint(text, " size ", info.Size(), " links ", info.Sys().(*Stat).Links)
}

// describe formats the results of a call so that those from Shoal and from package os can be compared as strings.
func describe(results ...any) string {
	if err, ok := results[len(results)-1].(error); ok {
		return describeError(err)
	}
	var words []string
	for _, result := range results {
		switch value := result.(type) {
		case fs.FileInfo:
			words = append(words, describeInfo(value))
		case []byte:
			words = append(words, fmt.Sprintf("%d bytes %.6x", len(value), sha256.Sum256(value)))
		case []fs.DirEntry:
			for _, entry := range value {
				words = append(words, fmt.Sprintf("%q %v", entry.Name(), entry.Type()))
			}
		case []string:
			sort.Strings(value)
			words = append(words, fmt.Sprintf("%q", value))
		default:
			words = append(words, fmt.Sprintf("%#v", value))
		}
	}
	return strings.Join(words, ", ")
}

// describeTree returns lines that describe everything below directory: names, modes, attributes and contents.
func describeTree(s system, directory string) (lines []string) {
	entries, err := s.ReadDir(directory)
	lines = append(lines, fmt.Sprintf("%q: %s", directory, describe(entries, err)))
	for _, entry := range entries {
		name := strings.TrimPrefix(directory+"/"+entry.Name(), "./")
		line := fmt.Sprintf("%q: %s", name, describe(s.Lstat(name)))
		if entry.Type() == fs.ModeSymlink {
			lines = append(lines, line+" -> "+describe(s.Readlink(name)))
			continue
		}
		attributes, err := s.Listxattr(name)
		line += " " + describe(attributes, err)
		for _, attribute := range attributes {
			line += " " + describe(s.Getxattr(name, attribute))
		}
		if entry.IsDir() {
			lines = append(append(lines, line), describeTree(s, name)...)
		} else {
			lines = append(lines, line+" "+describe(s.ReadFile(name)))
		}
	}
	return lines
}
