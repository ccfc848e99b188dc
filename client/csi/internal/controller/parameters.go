package controller

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"shoal-csi/internal/volume"
)

// The Kubernetes CSI sidecars add parameters with this prefix.
const sidecarPrefix = "csi.storage.k8s.io/"

// parameters holds the parsed parameters of a StorageClass.
type parameters struct {
	Directory   string        `json:"directory"`
	Mode        uint64        `json:"mode"`
	UID         int           `json:"uid"`
	GID         int           `json:"gid"`
	MaxFiles    uint64        `json:"max_files"` // 0: no limit
	KeepDeleted time.Duration `json:"keep_deleted_ns"`
}

func parseParameters(given map[string]string) (parameters, error) {
	p := parameters{Directory: "volumes", Mode: 0o777, KeepDeleted: 7 * 24 * time.Hour}
	for name, value := range given {
		var ok bool
		var err error
		var expected string
		switch name {
		case "directory":
			p.Directory, ok = volume.ParsePath(value)
			ok = ok && len(value) <= volume.MaxDirectoryBytes
			expected = fmt.Sprintf("a path such as /volumes, of up to %d bytes", volume.MaxDirectoryBytes)
		case "mode":
			p.Mode, err = strconv.ParseUint(value, 8, 12)
			ok, expected = err == nil, "an octal mode such as 0770"
		case "uid":
			p.UID, ok = volume.ParseOwner(value)
			expected = "the number of a user"
		case "gid":
			p.GID, ok = volume.ParseOwner(value)
			expected = "the number of a group"
		case "maxFiles":
			p.MaxFiles, err = strconv.ParseUint(value, 10, 62)
			ok, expected = err == nil && p.MaxFiles > 0, "a number above 0"
		case "keepDeleted":
			p.KeepDeleted, ok = volume.ParseDuration(value)
			// Require a unit: a bare 7 hardly means seconds.
			ok = ok && (value == "0" || strings.ContainsAny(value, "smhd"))
			expected = "a time such as 12h or 7d, or 0"
		default:
			if strings.HasPrefix(name, sidecarPrefix) {
				continue
			}
			return p, volume.Invalid(
				"the parameter %q is unknown; these are known: directory, mode, uid, gid, maxFiles, keepDeleted", name)
		}
		if !ok {
			return p, volume.Invalid("the parameter %s is %q: write %s", name, value, expected)
		}
	}
	return p, nil
}

func (p parameters) fileMode() fs.FileMode {
	mode := fs.FileMode(p.Mode).Perm()
	for bit, flag := range map[uint64]fs.FileMode{0o4000: fs.ModeSetuid, 0o2000: fs.ModeSetgid, 0o1000: fs.ModeSticky} {
		if p.Mode&bit != 0 {
			mode |= flag
		}
	}
	return mode
}

// wantedSize picks a size from a range. Throughout this package, a size of 0 means no limit.
func wantedSize(r *csi.CapacityRange) (int64, error) {
	required, limit := r.GetRequiredBytes(), r.GetLimitBytes()
	if required < 0 || limit < 0 || (limit > 0 && required > limit) {
		return 0, volume.Invalid("no volume can have from %d to %d bytes", required, limit)
	}
	if required == 0 {
		return limit, nil
	}
	return required, nil
}

func fits(size int64, r *csi.CapacityRange) bool {
	if size == 0 {
		return r.GetLimitBytes() == 0
	}
	return size >= r.GetRequiredBytes() && (r.GetLimitBytes() == 0 || size <= r.GetLimitBytes())
}
