package controller

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"shoal"
	"shoal-csi/internal/volume"
)

// entryText is the format of a snapshot's entry: a symbolic link whose target records the volume's name and size. A
// link is used because it gets its name and content atomically. The entry is created before the snapshot and removed
// after it.
const entryText = "volume=%s bytes=%d"

func entryPath(id volume.ID) string { return private(id.Directory, id.Name+".snapshot") }

// snapshot describes a volume snapshot. It is zero if the symbolic link that records the snapshot does not exist.
type snapshot struct {
	volume  volume.ID
	size    int64
	created time.Time // zero if the link exists but the snapshot itself does not
}

func (s snapshot) exists() bool { return !s.created.IsZero() }

func (s *Server) CreateSnapshot(ctx context.Context, request *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	if request.Name == "" || request.SourceVolumeId == "" {
		return nil, volume.Invalid("the snapshot's name and volume are required")
	}
	for name := range request.Parameters {
		if !strings.HasPrefix(name, sidecarPrefix) {
			return nil, volume.Invalid("the parameter %q is unknown: a VolumeSnapshotClass names only its Secret", name)
		}
	}
	of, err := dynamicID(request.SourceVolumeId)
	if err != nil {
		return nil, err
	}
	c, err := s.begin(ctx, request.Secrets, snapshotterSecret)
	if err != nil {
		return nil, err
	}
	defer c.end()
	id := volume.NewID(volume.Snapshot, of.Directory, request.Name)
	made, err := c.createSnapshot(id, of)
	if err != nil {
		return nil, err
	}
	return &csi.CreateSnapshotResponse{Snapshot: &csi.Snapshot{SnapshotId: id.String(), SourceVolumeId: of.String(),
		SizeBytes: made.size, CreationTime: timestamppb.New(made.created), ReadyToUse: true}}, c.sync()
}

func (c *call) createSnapshot(id, of volume.ID) (snapshot, error) {
	// Check without the lock first: the snapshotter repeats this call, and a long restore may hold the snapshot's lock.
	if found, err := c.findSnapshot(id); err != nil || (found.exists() && found.volume == of) {
		return found, err
	}
	if err := c.lock(id, exclusive); err != nil {
		return snapshot{}, missingAs(err, noVolume(of.String()))
	}
	found, err := c.findSnapshot(id)
	if found.exists() && found.volume != of {
		err = status.Errorf(codes.AlreadyExists, "%s exists, and is of %s", id, found.volume)
	}
	if err != nil || found.exists() {
		return found, err
	}
	made := snapshot{volume: of}
	if made.size, err = c.useVolume(of); err != nil {
		return made, err
	}
	slog.Info("taking", "snapshot", id, "volume", of)
	err = c.steps(
		func() error { return missingAs(c.files.Remove(entryPath(id)), nil) },
		func() error { return c.files.Symlink(fmt.Sprintf(entryText, of.Name, made.size), entryPath(id)) },
		func() error {
			taken, err := c.files.CreateSnapshot(of.Home(), id.Name)
			made.created = taken.Created
			return managing(err)
		},
	)
	return made, err
}

func (s *Server) DeleteSnapshot(ctx context.Context, request *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	if request.SnapshotId == "" {
		return nil, volume.Invalid("the snapshot's id is required")
	}
	id, ok := volume.ParseID(volume.Snapshot, request.SnapshotId)
	if !ok {
		return &csi.DeleteSnapshotResponse{}, nil
	}
	c, err := s.begin(ctx, request.Secrets, snapshotterSecret)
	if err != nil {
		return nil, err
	}
	defer c.end()
	if err := c.deleteSnapshot(id); err != nil {
		return nil, err
	}
	return &csi.DeleteSnapshotResponse{}, c.sync()
}

func (c *call) deleteSnapshot(id volume.ID) error {
	if _, err := c.files.Lstat(entryPath(id)); err != nil {
		return missingAs(err, nil)
	}
	if err := c.lock(id, exclusive); err != nil {
		return err
	}
	found, err := c.findSnapshot(id)
	if err != nil || found == (snapshot{}) {
		return err
	}
	if err := c.lock(found.volume, shared); err != nil {
		return err
	}
	home, _, err := c.inspect(found.volume)
	if err != nil {
		return err
	}
	slog.Info("deleting", "snapshot", id, "volume", found.volume)
	var changes []func() error
	if home >= incomplete {
		changes = append(changes, func() error { return c.dropSnapshot(found.volume, id.Name) })
	}
	if home == incomplete {
		changes = append(changes, func() error { return c.removeHome(found.volume) })
	}
	return c.steps(append(changes, func() error { return c.files.Remove(entryPath(id)) })...)
}

// useSnapshot keeps a snapshot from being deleted during the call.
func (c *call) useSnapshot(id volume.ID) (snapshot, error) {
	if err := c.lock(id, shared); err != nil {
		return snapshot{}, missingAs(err, noSnapshot(id.String()))
	}
	found, err := c.findSnapshot(id)
	if err == nil && !found.exists() {
		err = noSnapshot(id.String())
	}
	return found, err
}

func (c *call) findSnapshot(id volume.ID) (snapshot, error) {
	text, err := c.files.ReadLink(entryPath(id))
	if err != nil {
		return snapshot{}, missingAs(err, nil)
	}
	found := snapshot{volume: volume.ID{Kind: volume.Dynamic, Directory: id.Directory}}
	_, err = fmt.Sscanf(text, entryText, &found.volume.Name, &found.size)
	if parsed, ok := volume.ParseID(volume.Dynamic, found.volume.String()); err != nil || !ok || parsed != found.volume {
		return snapshot{}, unreadable("/" + entryPath(id))
	}
	all, err := c.ownSnapshots(found.volume.Home())
	for _, one := range all {
		if one.Name == id.Name {
			found.created = one.Created
		}
	}
	return found, err
}

// ownSnapshots returns the directory's snapshots, without those inherited from above. A missing directory has none.
func (c *call) ownSnapshots(directory string) ([]shoal.Snapshot, error) {
	all, err := c.files.Snapshots(directory)
	return slices.DeleteFunc(all, func(one shoal.Snapshot) bool { return one.Inherited }), missingAs(err, nil)
}

func (c *call) dropSnapshot(of volume.ID, name string) error {
	return managing(missingAs(c.files.DeleteSnapshot(of.Home(), name), nil))
}

func noSnapshot(handle string) error {
	return status.Errorf(codes.NotFound, "there is no snapshot %q below the root of the key", handle)
}
