package controller

import (
	"bytes"
	"encoding/json"
	"errors"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal"
	"shoal-csi/internal/volume"
)

const (
	recordAttribute = "user.shoal-csi"
	backupAttribute = recordAttribute + ".backup" // a copy for tar and rsync, since listxattr hides recordAttribute
	recordFormat    = 1
)

// record describes a volume, and is stored in an extended attribute of its top directory (its home). The driver treats
// a directory without one as not its own.
type record struct {
	Format     int        `json:"format"`
	Name       string     `json:"name"` // distinguishes the volume's directory from a copy under another name
	Parameters parameters `json:"parameters"`
	Source     string     `json:"source,omitempty"` // the id of a volume or snapshot
	Claim      string     `json:"claim,omitempty"`  // NAMESPACE/NAME of the claim, for information only
}

// state says what is found at the path of a volume's top directory.
type state int

const (
	absent     state = iota
	foreign          // not made by the driver
	incomplete       // half made, half deleted, or kept for its snapshots
	complete
)

func (c *call) inspect(id volume.ID) (state, record, error) {
	var stored record
	info, err := c.files.Lstat(id.Home())
	if err != nil {
		return absent, stored, missingAs(err, nil)
	}
	if !info.IsDir() {
		return foreign, stored, nil
	}
	text, err := c.files.Getxattr(id.Home(), recordAttribute)
	if errors.Is(err, syscall.ENODATA) {
		text, err = c.files.Getxattr(id.Home(), backupAttribute)
	}
	if errors.Is(err, syscall.ENODATA) {
		return foreign, stored, nil
	}
	if err != nil {
		return absent, stored, missingAs(err, nil)
	}
	if json.Unmarshal(text, &stored) != nil || stored.Format != recordFormat {
		return foreign, stored, unreadable("the attribute " + recordAttribute + " of /" + id.Home())
	}
	if stored.Name != id.Name {
		return foreign, stored, nil
	}
	// Make the volume's record attribute and its backup attribute equal. They can differ because an older driver wrote
	// no backup, copying onto the directory replaces the backup, and restoring from an archive brings only the backup.
	for _, name := range []string{recordAttribute, backupAttribute} {
		if has, _ := c.files.Getxattr(id.Home(), name); !bytes.Equal(has, text) {
			c.files.Setxattr(id.Home(), name, text, 0) // on failure, the next call tries again
		}
	}
	if _, err := c.files.Lstat(id.Marker()); err != nil {
		return incomplete, stored, missingAs(err, nil)
	}
	return complete, stored, nil
}

func unreadable(what string) error {
	return status.Errorf(codes.FailedPrecondition, "%s is damaged, or needs a newer version of the driver", what)
}

func (c *call) writeRecord(directory string, r record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := c.files.Setxattr(directory, backupAttribute, text, 0); err != nil {
		return err
	}
	return c.files.Setxattr(directory, recordAttribute, text, 0)
}

// useVolume keeps a volume from being deleted during the call, and returns its size.
func (c *call) useVolume(id volume.ID) (int64, error) {
	if err := c.lock(id, shared); err != nil {
		return 0, missingAs(err, noVolume(id.String()))
	}
	found, _, err := c.inspect(id)
	if err != nil {
		return 0, err
	}
	if found != complete {
		return 0, noVolume(id.String())
	}
	return c.sizeOf(id)
}

func (c *call) sizeOf(id volume.ID) (int64, error) {
	home, err := c.files.Lstat(id.Home())
	if err != nil {
		return 0, err
	}
	quota, err := c.files.Quota(id.Home())
	if errors.Is(err, shoal.ErrNoQuota) {
		return 0, nil
	}
	if err != nil || quota.Inode != home.Sys().(*shoal.Stat).Inode || quota.MaxBytes == shoal.Unlimited {
		return 0, err
	}
	return max(int64(quota.MaxBytes), 1), nil // 0 would mean unlimited, so report a quota of 0 as 1
}
