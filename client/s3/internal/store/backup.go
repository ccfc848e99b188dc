package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"

	"github.com/pkg/xattr"
	"golang.org/x/sys/unix"
)

// Mounts hide the extended attributes that hold a bucket's settings from listxattr (common/cluster/service_records.h),
// so tar and rsync copy only backupAttr, a JSON copy of them. That copy is applied only to a bucket that has the same
// name and was never used. A used bucket is recognized by having an ACL attribute, even an empty one.
const (
	backupAttr = recordAttr + ".backup"
	aclAttr    = recordAttr + ".acl"
	noACL      = "{}"
)

// The bucket settings that are backed up, in the order of restoring. The ACL is last, since its presence means that the
// restore is complete.
var pinnedSettings = []string{"cors", lifecycleSetting, "ownership", "policy", "X-Amz-Tagging", "acl"}

type backup struct {
	Bucket   string            `json:"bucket"`
	Settings map[string][]byte `json:"settings"`
}

// markUsed gives the bucket an empty ACL, so that no backup of settings is applied to it later. It fails if the bucket
// has an ACL already.
func markUsed(bucket string) error {
	return xattr.LSetWithFlags(bucket, aclAttr, []byte(noACL), xattr.XATTR_CREATE)
}

// backUpSettings copies the bucket's settings into backupAttr. Errors are ignored, since the periodic Sweep tries
// again. Settings that are too large for one extended attribute get no backup.
func backUpSettings(bucket string) {
	now := backup{bucket, map[string][]byte{}}
	for _, setting := range pinnedSettings {
		if value, err := xattr.LGet(bucket, recordAttr+"."+setting); err == nil {
			now.Settings[setting] = value
		} else if !errors.Is(err, xattr.ENOATTR) {
			return
		}
	}
	if len(now.Settings) == 0 {
		return
	}
	if _, found := now.Settings["acl"]; !found {
		now.Settings["acl"] = []byte(noACL)
		if markUsed(bucket) != nil {
			return
		}
	}
	text, _ := json.Marshal(now)
	if stored, _ := xattr.LGet(bucket, backupAttr); !bytes.Equal(stored, text) && xattr.LSet(bucket, backupAttr, text) != nil {
		xattr.LRemove(bucket, backupAttr)
	}
}

func restoreSettings(bucket string) error {
	if _, err := xattr.LGet(bucket, aclAttr); !errors.Is(err, xattr.ENOATTR) {
		return nil
	}
	var stored backup
	if text, _ := xattr.LGet(bucket, backupAttr); json.Unmarshal(text, &stored) != nil || stored.Bucket != bucket {
		return nil
	}
	for _, setting := range pinnedSettings {
		if value, found := stored.Settings[setting]; found {
			err := xattr.LSetWithFlags(bucket, recordAttr+"."+setting, value, xattr.XATTR_CREATE)
			if errors.Is(err, unix.EROFS) || errors.Is(err, fs.ErrPermission) {
				return nil // without its ACL, only administrators can use the bucket
			} else if err != nil && !errors.Is(err, unix.EEXIST) {
				return err
			}
		}
	}
	return nil
}
