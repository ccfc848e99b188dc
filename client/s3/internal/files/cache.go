package files

import (
	"io/fs"
	"strings"
	"sync"
	"syscall"
)

// Version differs after any change to an inode. Leases keep the kernel's attributes current, so asking for it normally
// sends no request.
type Version struct {
	inode        uint64
	size         int64
	ctime, mtime syscall.Timespec
}

// VersionOf takes the result of lstat or fstat.
func VersionOf(info fs.FileInfo) Version {
	stat := Stat(info)
	return Version{stat.Ino, stat.Size, stat.Ctim, stat.Mtim}
}

// Cache keeps what was read from inodes, each with the Version that it had before the read. Safe for concurrent use.
type Cache[T any] struct {
	Limit int // in bytes

	mutex   sync.Mutex
	entries map[string]cached[T]
	bytes   int
}

type cached[T any] struct {
	value   T
	version Version
	bytes   int
}

// Get also returns an outdated value, if there is one.
func (c *Cache[T]) Get(name string, version Version) (value T, current bool) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	entry, found := c.entries[name]
	return entry.value, found && entry.version == version
}

// Put evicts random entries to make room.
func (c *Cache[T]) Put(name string, version Version, value T, bytes int) {
	const overhead = 200
	if bytes += len(name) + overhead; bytes > c.Limit {
		return
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.entries == nil {
		c.entries = map[string]cached[T]{}
	}
	c.bytes += bytes - c.entries[name].bytes
	delete(c.entries, name)
	for other, entry := range c.entries {
		if c.bytes <= c.Limit {
			break
		}
		c.bytes -= entry.bytes
		delete(c.entries, other)
	}
	c.entries[strings.Clone(name)] = cached[T]{value, version, bytes} // fasthttp reuses the memory of a request's strings
}
