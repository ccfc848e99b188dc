package mounts

import (
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Table is the mount table of this process, by mount point.
type Table map[string]Entry

// Entry is the topmost mount at a point.
type Entry struct {
	Shoal  bool
	Device uint64 // the same for a mount and its bind mounts
}

// ReadTable reads the mount table. It accesses no mount, so a hung one can't block it.
func ReadTable() (Table, error) {
	all, err := mountinfo.GetMounts(nil)
	table := Table{}
	for _, one := range all {
		isShoal := one.FSType == "fuseblk.shoal" || one.FSType == "fuse.shoal" // the latter if it has no loop device
		table[one.Mountpoint] = Entry{isShoal, unix.Mkdev(uint32(one.Major), uint32(one.Minor))}
	}
	return table, err
}

// Has reports whether m is in the mount table, even if its FUSE connection is dead.
func (t Table) Has(m Mount) bool { return t[m.Point()].Shoal }

// InUse reports whether the mount has bind mounts: those of volumes, or those that the kubelet makes for a subPath.
func (t Table) InUse(m Mount) bool {
	own, itself := t[m.Point()], "/"+m.ID()+"/root" // the state directory may be visible at several paths
	for point, entry := range t {
		if entry == own && !strings.HasSuffix(point, itself) {
			return own.Shoal
		}
	}
	return false
}
