package shoal

// #include <shoal/shoal.h>
import "C"

import (
	"io/fs"
	"strings"
	"time"
)

// Stat is what FileInfo.Sys gives.
type Stat struct {
	Inode                      uint64
	Links, UID, GID            uint32
	Copies                     uint32 // the number of replicas of each chunk
	Accessed, Changed, Created time.Time
	Allocated                  uint64 // bytes of data that are stored, not counting copies
}

// Both an fs.FileInfo and an fs.DirEntry.
type info struct {
	name     string
	size     int64
	mode     fs.FileMode
	modified time.Time
	stat     Stat
}

// SameFile is like os.SameFile. It compares inode numbers, so a and b must come from the same cluster.
func SameFile(a, b fs.FileInfo) bool {
	first, ok := a.(*info)
	second, okToo := b.(*info)
	return ok && okToo && first.stat.Inode == second.stat.Inode
}

func (i *info) Name() string               { return i.name }
func (i *info) Size() int64                { return i.size }
func (i *info) Mode() fs.FileMode          { return i.mode }
func (i *info) ModTime() time.Time         { return i.modified }
func (i *info) IsDir() bool                { return i.mode.IsDir() }
func (i *info) Sys() any                   { return &i.stat }
func (i *info) Type() fs.FileMode          { return i.mode.Type() }
func (i *info) Info() (fs.FileInfo, error) { return i, nil }

// These map the file types and the setuid, setgid and sticky bits of st_mode to those of fs.FileMode.
var (
	typeBits = map[uint32]fs.FileMode{
		0o040000: fs.ModeDir, 0o120000: fs.ModeSymlink, 0o010000: fs.ModeNamedPipe, 0o140000: fs.ModeSocket,
		0o020000: fs.ModeDevice | fs.ModeCharDevice, 0o060000: fs.ModeDevice,
	}
	specialBits = map[uint32]fs.FileMode{0o4000: fs.ModeSetuid, 0o2000: fs.ModeSetgid, 0o1000: fs.ModeSticky}
)

func toMode(mode uint32) fs.FileMode {
	result := fs.FileMode(mode&0o777) | typeBits[mode&0o170000]
	for bit, flag := range specialBits {
		if mode&bit != 0 {
			result |= flag
		}
	}
	return result
}

func fromMode(mode fs.FileMode) C.mode_t {
	result := uint32(mode.Perm())
	for bit, flag := range specialBits {
		if mode&flag != 0 {
			result |= bit
		}
	}
	return C.mode_t(result)
}

func newInfo(name string, stat *C.struct_shoal_stat) *info {
	at := fromNanoseconds
	return &info{name, int64(stat.size), toMode(uint32(stat.mode)), at(stat.mtime_ns), Stat{
		Inode: uint64(stat.inode), Links: uint32(stat.nlink), UID: uint32(stat.uid), GID: uint32(stat.gid),
		Copies: uint32(stat.copies), Accessed: at(stat.atime_ns), Changed: at(stat.ctime_ns), Created: at(stat.btime_ns),
		Allocated: uint64(stat.allocated)}}
}

func base(name string) string { return name[strings.LastIndexByte(name, '/')+1:] }
