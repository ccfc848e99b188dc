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
	largeDirectory = 10_000 // a directory with this many names is not reread for each page of a listing
	sampledNames   = 16
	maxNamesAge    = time.Minute // how long a listing may reuse outdated names of a large directory
)

// sortedNames caches a directory's names in S3's order, with a slash after each subdirectory. They must be sorted here
// because Shoal lists in hash order.
type sortedNames struct {
	names []string
	valid time.Duration // uptime when the read began; names made later may be missing
	read  time.Duration // uptime when the read ended
}

var started = time.Now()

func uptime() time.Duration { return time.Since(started) }

// namesIn returns the sorted names in dir. The result may be outdated, but includes every name that has existed ever
// since the listing began. A large directory is not read again for each page of one listing, or a client that deletes
// what it lists would take quadratic time.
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
	const overhead = 32 // bytes of memory per name, besides its text
	dir, err := files.Open(name, unix.O_DIRECTORY)
	if err != nil {
		return nil, 0, err
	}
	defer dir.Close()
	for err == nil {
		var entries []fs.DirEntry
		entries, err = dir.ReadDir(1024)
		// Stat the first few entries of a large batch. Files that another mount has just written are listed without
		// attributes, and a few lookups make this mount fetch those for a whole page at once, by recalling the other
		// mount's leases. For other files the kernel's cache answers the stats.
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
