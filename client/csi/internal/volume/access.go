package volume

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
)

// Access is how a pod uses a volume.
type Access struct {
	Flags     uint64 `json:"flags"`     // MOUNT_ATTR_*, of its bind mount
	Options   string `json:"options"`   // sorted options of the Shoal mount under the bind mount
	Group     int    `json:"group"`     // fsGroup, or -1
	Exclusive bool   `json:"exclusive"` // ReadWriteOncePod
}

// AllFlags is the mask of the mount attributes that are cleared on a bind mount before Access.Flags are set.
const AllFlags = unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOEXEC |
	unix.MOUNT_ATTR__ATIME

var bindOptions = map[string]struct{ set, clear uint64 }{
	"ro": {set: unix.MOUNT_ATTR_RDONLY}, "rw": {clear: unix.MOUNT_ATTR_RDONLY},
	"nosuid": {set: unix.MOUNT_ATTR_NOSUID}, "suid": {clear: unix.MOUNT_ATTR_NOSUID},
	"nodev": {set: unix.MOUNT_ATTR_NODEV}, "dev": {clear: unix.MOUNT_ATTR_NODEV},
	"noexec": {set: unix.MOUNT_ATTR_NOEXEC}, "exec": {clear: unix.MOUNT_ATTR_NOEXEC},
	"noatime": {set: unix.MOUNT_ATTR_NOATIME}, "relatime": {clear: unix.MOUNT_ATTR_NOATIME},
	"nodiratime": {set: unix.MOUNT_ATTR_NODIRATIME}, "nosymfollow": {set: unix.MOUNT_ATTR_NOSYMFOLLOW},
	"defaults": {}, "_netdev": {}, "allow_other": {},
}

// The options that users may pass to the Shoal mount, which checks their values. Its other options are refused: they
// name files and ports of the node, or are set by the driver.
var mountOptions = []string{"sync", "dirsync", "flush_on_close", "timeout", "read_ahead", "threads", "attr_timeout", "log_level",
	"cache_size"}

// ParseAccess converts a CSI volume capability to an Access. It fails if Shoal does not support the capability.
func ParseAccess(capability *csi.VolumeCapability, readOnly bool) (Access, error) {
	access := Access{Flags: unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV, Group: -1}
	mount := capability.GetMount()
	switch {
	case capability.GetBlock() != nil:
		return access, Invalid("Shoal has no block volumes: use volumeMode Filesystem")
	case mount == nil:
		return access, Invalid("the volume capability is missing")
	case mount.FsType != "" && mount.FsType != "shoal":
		return access, Invalid("the fsType is %q: leave it out, or write 'shoal'", mount.FsType)
	}
	switch mode := capability.GetAccessMode().GetMode(); mode {
	case csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY, csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY:
		readOnly = true
	case csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER:
		access.Exclusive = true
	case csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER,
		csi.VolumeCapability_AccessMode_MULTI_NODE_SINGLE_WRITER, csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER:
	default:
		return access, Invalid("the access mode %v is not supported", mode)
	}
	if group := mount.VolumeMountGroup; group != "" {
		var ok bool
		if access.Group, ok = ParseOwner(group); !ok {
			return access, Invalid("the fsGroup %q is not the number of a group", group)
		}
	}
	err := access.parseOptions(mount.MountFlags)
	if readOnly {
		access.Flags |= unix.MOUNT_ATTR_RDONLY
	}
	return access, err
}

func (a *Access) parseOptions(words []string) error {
	last := map[string]string{}
	for word := range strings.SplitSeq(strings.Join(words, ","), ",") {
		word = strings.TrimSpace(word)
		name, _, _ := strings.Cut(word, "=")
		if change, ok := bindOptions[word]; ok {
			a.Flags = a.Flags&^change.clear | change.set
		} else if slices.Contains(mountOptions, name) {
			last[name] = word
		} else if word != "" { // name only: CSI forbids showing the value of a mount option
			return Invalid("the mount option %q is not supported; these are: %s", name,
				strings.Join(append(slices.Sorted(maps.Keys(bindOptions)), mountOptions...), ", "))
		}
	}
	a.Options = strings.Join(slices.Sorted(maps.Values(last)), ",")
	return nil
}

// ReadOnly reports whether the mount is read-only, which the pod, the access mode or a mount option can ask for.
func (a Access) ReadOnly() bool { return a.Flags&unix.MOUNT_ATTR_RDONLY != 0 }

// ParseOwner reads the number of a user or group.
func ParseOwner(text string) (int, bool) {
	number, err := strconv.ParseUint(text, 10, 32)
	return int(number), err == nil && number != 1<<32-1
}

var (
	duration = regexp.MustCompile(`^([0-9]{1,9})([smhd]?)$`)
	units    = map[string]time.Duration{"": time.Second, "s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour}
)

// ParseDuration reads 30, 30s, 5m, 2h or 7d, up to a hundred years.
func ParseDuration(text string) (time.Duration, bool) {
	const longest = 100 * 365 * 24 * time.Hour
	parts := duration.FindStringSubmatch(text)
	if parts == nil {
		return 0, false
	}
	count, _ := strconv.Atoi(parts[1])
	unit := units[parts[2]]
	return time.Duration(count) * unit, time.Duration(count) <= longest/unit
}
