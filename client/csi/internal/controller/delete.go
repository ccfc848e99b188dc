package controller

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal"
	"shoal-csi/internal/volume"
)

func (s *Server) DeleteVolume(ctx context.Context, request *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	if request.VolumeId == "" {
		return nil, volume.Invalid("the volume's id is required")
	}
	id, dynamic := volume.ParseID(volume.Dynamic, request.VolumeId)
	if !dynamic {
		slog.Info("the files of a static volume stay", "volume", request.VolumeId)
		return &csi.DeleteVolumeResponse{}, nil
	}
	c, err := s.begin(ctx, request.Secrets, provisionerSecret)
	if err != nil {
		return nil, err
	}
	defer c.end()
	if err := c.delete(id); err != nil {
		return nil, err
	}
	return &csi.DeleteVolumeResponse{}, c.sync()
}

func (c *call) delete(id volume.ID) error {
	// Check before locking too, so that a wrong id does not leave a lock file in somebody's directory.
	if found, _, err := c.inspect(id); err != nil || found < incomplete {
		return err
	}
	if err := c.lock(id, exclusive); err != nil {
		return err
	}
	found, stored, err := c.inspect(id)
	if err != nil || found < incomplete {
		return err
	}
	if others, err := c.ownSnapshots(id.Data()); err != nil {
		return err
	} else if len(others) > 0 {
		return status.Errorf(codes.FailedPrecondition,
			"/%s has snapshots that Kubernetes did not take: remove them with 'shoal snapshot delete'", id.Data())
	}
	slog.Info("deleting", "volume", id, "claim", stored.Claim, "trash", stored.Parameters.KeepDeleted)
	return c.steps(
		func() error { return c.keepInTrash(id, stored.Parameters.KeepDeleted) },
		func() error { return managing(c.files.SetSnapshotSchedule(id.Home(), shoal.Schedule{})) },
		func() error { return c.dropCloningSnapshots(id) },
		func() error { return missingAs(c.files.Remove(id.Marker()), nil) },
		func() error { return c.discard(id) },
	)
}

// keepInTrash turns on the volume's trash, just before the volume is deleted. If it were on earlier, it would keep
// everything that pods remove, outside their quota.
func (c *call) keepInTrash(id volume.ID, keep time.Duration) error {
	if keep == 0 {
		return nil
	}
	return managing(c.files.SetTrash(id.Home(), true, keep))
}

// dropCloningSnapshots deletes the temporary snapshots that interrupted clones have left.
func (c *call) dropCloningSnapshots(id volume.ID) error {
	all, err := c.ownSnapshots(id.Home())
	for _, one := range all {
		if strings.HasPrefix(one.Name, cloningPrefix) {
			err = errors.Join(err, c.dropSnapshot(id, one.Name))
		}
	}
	return err
}

// discard removes a volume if it is incomplete.
func (c *call) discard(id volume.ID) error {
	if found, _, err := c.inspect(id); err != nil || found != incomplete {
		return err
	}
	return c.steps(func() error { return c.emptyHome(id) }, func() error { return c.removeHome(id) })
}

func (c *call) emptyHome(id volume.ID) error {
	entries, err := c.files.ReadDir(id.Home())
	for _, entry := range entries {
		err = errors.Join(err, c.files.RemoveAll(id.Home()+"/"+entry.Name()))
	}
	switch {
	case errors.Is(err, syscall.EPERM):
		return status.Errorf(codes.FailedPrecondition, "%v: if it is protected, run 'chattr -R -ia' on /%s in a mount", err, id.Data())
	case errors.Is(err, syscall.ENOTEMPTY):
		return status.Errorf(codes.FailedPrecondition,
			"%v: stop what writes there, or remove the snapshots of its directories with 'shoal snapshot delete'", err)
	}
	return err
}

// removeHome removes the volume's top directory. If that still has files or snapshots, it stays, without an error.
func (c *call) removeHome(id volume.ID) error {
	if err := c.files.Remove(id.Home()); !errors.Is(err, syscall.ENOTEMPTY) {
		return missingAs(err, nil)
	}
	return nil
}
