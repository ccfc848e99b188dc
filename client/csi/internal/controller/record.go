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
	backupAttribute = recordAttribute + ".backup" // for tar and rsync, since mounts don't list the other
	recordFormat    = 1
)

// record is an attribute of a volume's home. The driver changes no directory that lacks it.
type record struct {
	Format     int        `json:"format"`
	Name       string     `json:"name"` // tells the home from a copy of it
	Parameters parameters `json:"parameters"`
	Source     string     `json:"source,omitempty"` // the id of a volume or snapshot
	Claim      string     `json:"claim,omitempty"`  // NAMESPACE/NAME, for people
}

// state is what stands where a volume's home belongs.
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
	// An older driver wrote no backup, a copy onto the home replaces it, and an archive brings nothing else.
	for _, name := range []string{recordAttribute, backupAttribute} {
		if has, _ := c.files.Getxattr(id.Home(), name); !bytes.Equal(has, text) {
			c.files.Setxattr(id.Home(), name, text, 0) // a failure leaves it to the next call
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

// useVolume keeps a volume from being deleted during the call, and gives its size.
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
	return max(int64(quota.MaxBytes), 1), nil // an administrator's limit of 0 is still a limit
}
