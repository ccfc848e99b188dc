// Package controller creates, expands, snapshots and deletes volumes. All its state is in the cluster, so any number of
// controllers can run. A call continues after its caller has timed out; otherwise a large clone would never finish.
package controller

import (
	"context"
	"log/slog"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal"
	"shoal-csi/internal/volume"
)

// Server is CSI's controller service.
type Server struct {
	csi.UnimplementedControllerServer
	AfterStep func() // if set, it runs after each successful step of call.steps: tests crash there
}

// The StorageClass and VolumeSnapshotClass parameters that name Secrets.
const (
	provisionerSecret = "csi.storage.k8s.io/provisioner-secret-name"
	expandSecret      = "csi.storage.k8s.io/controller-expand-secret-name"
	snapshotterSecret = "csi.storage.k8s.io/snapshotter-secret-name"
)

func (*Server) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	response := &csi.ControllerGetCapabilitiesResponse{}
	for _, kind := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
	} {
		response.Capabilities = append(response.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: kind}}})
	}
	return response, nil
}

func (s *Server) ValidateVolumeCapabilities(ctx context.Context, request *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if request.VolumeId == "" || len(request.VolumeCapabilities) == 0 {
		return nil, volume.Invalid("the volume's id and capabilities are required")
	}
	location, err := volume.Locate(request.VolumeId, request.VolumeContext)
	if err != nil {
		return nil, err
	}
	c, err := s.begin(ctx, request.Secrets, provisionerSecret)
	if err != nil {
		return nil, err
	}
	defer c.end()
	if _, err := c.files.Lstat(location.Marker); err != nil {
		return nil, missingAs(err, noVolume(request.VolumeId))
	}
	if err := checkCapabilities(request.VolumeCapabilities...); err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: status.Convert(err).Message()}, nil
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: request.VolumeContext, VolumeCapabilities: request.VolumeCapabilities}}, nil
}

func (s *Server) ControllerExpandVolume(ctx context.Context, request *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	wanted, err := wantedSize(request.CapacityRange)
	if err == nil && request.VolumeCapability != nil {
		err = checkCapabilities(request.VolumeCapability)
	}
	if err != nil {
		return nil, err
	}
	if request.VolumeId == "" || wanted == 0 {
		return nil, volume.Invalid("the volume's id and new size are required")
	}
	id, err := dynamicID(request.VolumeId)
	if err != nil {
		return nil, err
	}
	c, err := s.begin(ctx, request.Secrets, expandSecret)
	if err != nil {
		return nil, err
	}
	defer c.end()
	size, err := c.expand(id, wanted)
	if err != nil {
		return nil, err
	}
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: size}, nil
}

func (c *call) expand(id volume.ID, wanted int64) (int64, error) {
	// The size has a lock of its own, so that a full volume can grow while it is being cloned.
	if err := c.lock(volume.ID{Kind: "size", Directory: id.Directory, Name: id.Name}, exclusive); err != nil {
		return 0, missingAs(err, noVolume(id.String()))
	}
	size, err := c.useVolume(id)
	if err != nil || size == 0 || size >= wanted {
		return max(size, wanted), err
	}
	slog.Info("expanding", "volume", id, "bytes", wanted)
	return wanted, c.steps(func() error { return managing(c.files.SetQuota(id.Home(), uint64(wanted), shoal.Unchanged)) })
}

func checkCapabilities(capabilities ...*csi.VolumeCapability) error {
	for _, capability := range capabilities {
		if _, err := volume.ParseAccess(capability, false); err != nil {
			return err
		}
	}
	return nil
}

func dynamicID(handle string) (volume.ID, error) {
	id, ok := volume.ParseID(volume.Dynamic, handle)
	if !ok {
		return id, status.Errorf(codes.NotFound,
			"the driver has made no volume %q; for a static one, use 'shoal quota', 'shoal snapshot' or 'shoal clone'", handle)
	}
	return id, nil
}

func noVolume(handle string) error {
	return status.Errorf(codes.NotFound, "there is no volume %q below the root of the key", handle)
}
