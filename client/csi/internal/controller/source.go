package controller

import (
	"errors"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"shoal-csi/internal/volume"
)

// cloningPrefix starts the name of a temporary snapshot that exists only during a clone. No CSI snapshot has such a
// name.
const cloningPrefix = ".cloning-"

// source is the initial content of a new volume.
type source struct {
	size int64
	fill func(directory string) error // creates the directory and fills it
}

func sourceID(given *csi.VolumeContentSource) (volume.ID, error) {
	if handle := given.GetVolume().GetVolumeId(); handle != "" {
		return dynamicID(handle)
	}
	handle := given.GetSnapshot().GetSnapshotId()
	id, ok := volume.ParseID(volume.Snapshot, handle)
	switch {
	case handle == "":
		return id, volume.Invalid("the content source names neither a volume nor a snapshot")
	case !ok:
		return id, noSnapshot(handle)
	}
	return id, nil
}

// openSource returns the new volume's initial content, and keeps its source from being deleted during the call.
func (c *call) openSource(o order) (source, error) {
	switch o.source.Kind {
	case volume.Dynamic:
		size, err := c.useVolume(o.source)
		return source{size, func(to string) error { return c.cloneVolume(o, to) }}, err
	case volume.Snapshot:
		found, err := c.useSnapshot(o.source)
		return source{found.size, func(to string) error { return c.files.Clone(found.volume.DataAt(o.source.Name), to) }}, err
	}
	return source{fill: func(to string) error {
		return c.steps(
			func() error { return c.files.Mkdir(to, 0o700) },
			func() error { return c.files.Chown(to, o.Parameters.UID, o.Parameters.GID) },
			func() error { return c.files.Chmod(to, o.Parameters.fileMode()) },
		)
	}}, nil
}

// cloneVolume clones from a temporary snapshot, so that the clone of a volume in use shows a single instant.
func (c *call) cloneVolume(o order, to string) error {
	name := cloningPrefix + volume.Hash(o.id.String())
	drop := func() error { return c.dropSnapshot(o.source, name) }
	err := c.steps(
		drop,
		func() error {
			_, err := c.files.CreateSnapshot(o.source.Home(), name)
			return managing(err)
		},
		func() error { return c.files.Clone(o.source.DataAt(name), to) },
	)
	return errors.Join(err, c.steps(drop))
}
