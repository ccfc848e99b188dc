package files

import (
	"io/fs"
	"strings"
	"sync"
	"syscall"
)

// Version identifies the state of an inode, and differs after any change to it. The mount keeps the kernel's cached
// attributes current, so the stat that yields a Version normally needs no request to the metaserver.
type Version struct {
	inode        uint64
	size         int64
	ctime, mtime syscall.Timespec
}

// VersionOf returns the Version in the result of an lstat or fstat.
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

// Get returns the value cached under name, even an outdated one, and whether it was cached with the given version.
func (c *Cache[T]) Get(name string, version Version) (value T, current bool) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	entry, found := c.entries[name]
	return entry.value, found && entry.version == version
}

// Put caches value under name, and evicts random entries to stay within Limit. A value larger than Limit is not cached.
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
