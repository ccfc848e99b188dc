package store

import (
	"io"
	"io/fs"
	"os"
	"slices"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

const (
	largeDirectory = 10_000 // names
	sampledNames   = 16
	maxNamesAge    = time.Minute // of outdated names that a listing goes on using
)

// sortedNames are those of a directory, in S3's order: subdirectories end with a slash. Shoal lists in hash order.
type sortedNames struct {
	names []string
	valid time.Duration // by uptime: they have every name that was made before this
	read  time.Duration // when their reading ended
}

var started = time.Now()

func uptime() time.Duration { return time.Since(started) }

// namesIn returns at least the names that dir has had all the time since a listing began. A large directory is not read
// again for each page of one listing; otherwise a client that deletes what it lists would take quadratic time.
func (s *Store) namesIn(dir string, began time.Duration) ([]string, error) {
	now := uptime()
	info, err := os.Lstat(dir)
	if err != nil {
		return nil, err
	}
	known, current := s.names.Get(dir, files.VersionOf(info))
	if current || len(known.names) >= largeDirectory && known.valid >= began && now-known.read < maxNamesAge {
		return known.names, nil
	}
	names, bytes, err := readNames(dir)
	if err == nil {
		s.names.Put(dir, files.VersionOf(info), sortedNames{names, now, uptime()}, bytes)
	}
	return names, err
}

func readNames(name string) (names []string, bytes int, err error) {
	const overhead = 32 // of a string in a slice
	dir, err := files.Open(name, unix.O_DIRECTORY)
	if err != nil {
		return nil, 0, err
	}
	defer dir.Close()
	for err == nil {
		var entries []fs.DirEntry
		entries, err = dir.ReadDir(1024)
		// Files that another mount has just written come without attributes. A few lookups make this mount recall their
		// leases a page at a time; otherwise these are answered by the kernel.
		for _, entry := range entries[:min(len(entries), sampledNames)] {
			if len(entries) > 2*sampledNames {
				entry.Info()
			}
		}
		for _, entry := range entries {
			bytes += len(entry.Name()) + overhead
			switch {
			case isReserved(entry.Name()) || !utf8.ValidString(entry.Name()):
			case entry.IsDir():
				names = append(names, entry.Name()+"/")
			case entry.Type().IsRegular():
				names = append(names, entry.Name())
			}
		}
	}
	if err != io.EOF {
		return nil, 0, err
	}
	slices.Sort(names)
	return slices.Compact(names), bytes, nil
}
