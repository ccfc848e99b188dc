// Package node gives volumes to pods, as bind mounts of the mounts that the supervisor runs. All its state is in the
// mount table and the state directory, so it may be killed at any time.
package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal-csi/internal/mounts"
	"shoal-csi/internal/volume"
)

const retryInterval = 50 * time.Millisecond

// Server is CSI's node service.
type Server struct {
	csi.UnimplementedNodeServer
	id      string
	pool    *pool
	targets *targets
	busy    sync.Map // keys of the calls in progress; see occupy
}

// Start starts the node plugin, once no other plugin uses the state directory. The plugin runs until the process ends.
func Start(ctx context.Context, id string, state mounts.State) (*Server, error) {
	holder := mounts.NewHolder(state, state.SupervisorSocket())
	_, err := mounts.TryLock(state.PluginLock())
	if errors.Is(err, unix.EAGAIN) {
		slog.Info("waiting for the previous node plugin to end", "state", state)
	}
	for errors.Is(err, unix.EAGAIN) && ctx.Err() == nil {
		time.Sleep(retryInterval)
		_, err = mounts.TryLock(state.PluginLock())
	}
	if err != nil {
		return nil, err
	}
	if _, err := mounts.Listen(state.PluginSocket(), holder.Answer); err != nil {
		return nil, err
	}
	return &Server{id: id, pool: newPool(state, holder), targets: &targets{directory: state.Targets()}}, nil
}

// occupy admits only one call at a time for thing, so that retries don't pile up behind a mount that waits for its
// cluster.
func (s *Server) occupy(thing string) (release func(), err error) {
	if _, taken := s.busy.LoadOrStore(thing, true); taken {
		return nil, status.Errorf(codes.Aborted, "an earlier call is still at work on %s", thing)
	}
	return func() { s.busy.Delete(thing) }, nil
}

func (s *Server) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: s.id}, nil
}

func (*Server) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	response := &csi.NodeGetCapabilitiesResponse{}
	for _, kind := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_VOLUME_MOUNT_GROUP, // else the kubelet would walk the volume for each pod
		csi.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
	} {
		response.Capabilities = append(response.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: kind}}})
	}
	return response, nil
}

func (s *Server) NodeGetVolumeStats(_ context.Context, request *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	if request.VolumeId == "" || request.VolumePath == "" {
		return nil, volume.Invalid("the volume's id and path are required")
	}
	path := resolve(request.VolumePath)
	present, err := s.targets.find(path)
	if err != nil {
		return nil, err
	}
	if present == nil || present.Volume != request.VolumeId {
		return nil, status.Errorf(codes.NotFound, "the volume %q is not published at %s", request.VolumeId, path)
	}
	release, err := s.occupy("the statistics of " + path)
	if err != nil {
		return nil, err
	}
	defer release()
	space, err := statfs(path)
	if err != nil {
		return nil, err
	}
	block := int64(space.Frsize)
	return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		{Unit: csi.VolumeUsage_BYTES, Total: int64(space.Blocks) * block, Available: int64(space.Bavail) * block,
			Used: int64(space.Blocks-space.Bfree) * block},
		{Unit: csi.VolumeUsage_INODES, Total: int64(space.Files), Available: int64(space.Ffree),
			Used: int64(space.Files - space.Ffree)},
	}}, nil
}
