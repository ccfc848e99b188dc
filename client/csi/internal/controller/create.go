package controller

import (
	"context"
	"crypto/rand"
	"io/fs"
	"log/slog"
	"path"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal"
	"shoal-csi/internal/volume"
)

// ownFiles is added to a volume's file limit, because the driver's data directory and marker file count against it.
const ownFiles = 2

func (s *Server) CreateVolume(ctx context.Context, request *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	wanted, err := parseOrder(request)
	if err != nil {
		return nil, err
	}
	c, err := s.begin(ctx, request.Secrets, provisionerSecret)
	if err != nil {
		return nil, err
	}
	defer c.end()
	size, err := c.create(wanted)
	if err == nil {
		err = c.sync()
	}
	if err != nil {
		return nil, err
	}
	slog.Info("created", "volume", wanted.id, "bytes", size, "claim", wanted.Claim, "source", wanted.Source)
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{
		VolumeId: wanted.id.String(), CapacityBytes: size, ContentSource: request.VolumeContentSource}}, nil
}

// order is a validated CreateVolume request.
type order struct {
	record
	id, source volume.ID // source is zero for an empty volume
	size       int64
	capacity   *csi.CapacityRange
}

func parseOrder(request *csi.CreateVolumeRequest) (o order, err error) {
	if request.Name == "" || len(request.VolumeCapabilities) == 0 {
		return o, volume.Invalid("the volume's name and capabilities are required")
	}
	if len(request.MutableParameters) > 0 {
		return o, volume.Invalid("the driver has no mutable parameters: remove volumeAttributesClassName from the claim")
	}
	if err = checkCapabilities(request.VolumeCapabilities...); err != nil {
		return o, err
	}
	if o.Parameters, err = parseParameters(request.Parameters); err != nil {
		return o, err
	}
	if request.VolumeContentSource != nil {
		if o.source, err = sourceID(request.VolumeContentSource); err != nil {
			return o, err
		}
		o.Source = o.source.String()
	}
	o.id = volume.NewID(volume.Dynamic, o.Parameters.Directory, request.Name)
	o.Format, o.Name, o.capacity = recordFormat, o.id.Name, request.CapacityRange
	o.Claim = path.Join(request.Parameters[sidecarPrefix+"pvc/namespace"], request.Parameters[sidecarPrefix+"pvc/name"])
	o.size, err = wantedSize(o.capacity)
	return o, err
}

func (c *call) create(o order) (size int64, err error) {
	if err := c.makeDirectory(o.id.Directory); err != nil {
		return 0, err
	}
	if err := c.lock(o.id, exclusive); err != nil {
		return 0, err
	}
	found, stored, err := c.inspect(o.id)
	switch {
	case err != nil:
		return 0, err
	case found == foreign:
		return 0, status.Errorf(codes.AlreadyExists, "/%s exists and is not a volume: move it away", o.id.Home())
	case found == complete:
		size, err = c.sizeOf(o.id)
		if err == nil && (!fits(size, o.capacity) || stored.Parameters != o.Parameters || stored.Source != o.Source) {
			err = status.Errorf(codes.AlreadyExists, "%s exists with another size, source or parameters", o.id)
		}
		return size, err
	}
	if size, err = c.build(o, found); err != nil {
		// Clean up now: Kubernetes will not ask to delete a volume whose creation has failed.
		if left := c.discard(o.id); left != nil {
			slog.Warn("an unfinished volume stays until the next attempt", "volume", o.id, "error", left)
		}
	}
	return size, err
}

// makeDirectory is like MkdirAll, but rejects symbolic links in the path, which the node plugin would not follow.
func (c *call) makeDirectory(directory string) error {
	for above := directory; above != "."; above = path.Dir(above) {
		if info, err := c.files.Lstat(above); err == nil && info.Mode().Type() != fs.ModeDir {
			return volume.Invalid("/%s is a file or symbolic link: change the parameter 'directory'", above)
		}
	}
	return c.files.MkdirAll(directory, 0o755)
}

func (c *call) build(o order, found state) (int64, error) {
	from, err := c.openSource(o)
	if err != nil {
		return 0, err
	}
	size := max(o.size, from.size)
	if !fits(size, o.capacity) {
		return 0, status.Errorf(codes.OutOfRange, "%s needs a volume of at least %d bytes", o.source, size)
	}
	maxBytes, maxFiles := shoal.Unlimited, shoal.Unlimited
	if size > 0 {
		maxBytes = uint64(size)
	}
	if o.Parameters.MaxFiles > 0 {
		maxFiles = o.Parameters.MaxFiles + ownFiles
	}
	// Fill a directory with a random name, because an earlier controller that has lost its lock may still be filling
	// the one of its own attempt.
	unfinished := o.id.Home() + "/unfinished-" + rand.Text()
	marker := unfinished + ".marker"
	// Set the quota after copying the files, because the source may exceed it.
	return size, c.steps(
		func() error { return c.makeHome(o, found) },
		func() error { return from.fill(unfinished) },
		func() error { return c.files.WriteFile(marker, nil, 0o444) },
		func() error { return managing(c.files.SetQuota(o.id.Home(), maxBytes, maxFiles)) },
		func() error { return c.files.Rename(unfinished, o.id.Data()) },
		func() error { return c.files.Rename(marker, o.id.Marker()) },
	)
}

// makeHome creates or empties the volume's top directory (its home). A new one is prepared under a temporary name, so
// that it never appears without the attribute that records the volume.
func (c *call) makeHome(o order, found state) error {
	if found == incomplete {
		return c.steps(
			func() error { return c.emptyHome(o.id) },
			func() error { return c.writeRecord(o.id.Home(), o.record) },
		)
	}
	// Create the directory under a temporary name in its final parent, so that it inherits the parent's number of
	// copies. Mode 0700 keeps out the users of other mounts.
	unnamed := path.Join(o.id.Directory, ".shoal-csi-"+o.id.Name)
	return c.steps(
		func() error { return c.files.MkdirAll(unnamed, 0o700) },
		func() error { return c.writeRecord(unnamed, o.record) },
		func() error { return c.files.Rename(unnamed, o.id.Home()) },
	)
}
