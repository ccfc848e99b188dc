package node

import (
	"context"
	"log/slog"
	"path/filepath"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal-csi/internal/secret"
	"shoal-csi/internal/volume"
)

const secretSetting = "csi.storage.k8s.io/node-publish-secret-name (of a static volume: nodePublishSecretRef)"

// NodePublishVolume mounts a volume for a pod. The kubelet repeats the call while the pod runs, each time with the
// current Secret, which is how keys get renewed.
func (s *Server) NodePublishVolume(ctx context.Context, request *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if request.VolumeId == "" || !filepath.IsAbs(request.TargetPath) {
		return nil, volume.Invalid("the volume's id and an absolute target path are required")
	}
	access, err := volume.ParseAccess(request.VolumeCapability, request.Readonly)
	if err != nil {
		return nil, err
	}
	location, err := volume.Locate(request.VolumeId, request.VolumeContext)
	if err != nil {
		return nil, err
	}
	wanted := target{resolve(request.TargetPath), request.VolumeId, location.Data, access, request.Readonly}
	release, err := s.occupy(wanted.Path)
	if err != nil {
		return nil, err
	}
	defer release()
	present, err := s.targets.find(wanted.Path)
	if err != nil {
		return nil, err
	}
	if present != nil && !present.serves(wanted) {
		return nil, status.Errorf(codes.AlreadyExists, "%s has another volume, or other access to it: restart the pod", wanted.Path)
	}
	given, err := secret.Parse(request.Secrets, secretSetting)
	if err == nil && present == nil {
		err = s.publish(ctx, wanted, location, given)
	} else if err == nil {
		err = s.republish(ctx, wanted, location, given)
	}
	if err != nil && present != nil {
		// Return Unavailable: after most other codes the kubelet assumes that the volume is not mounted, and cleans up
		// under the running pod.
		err = status.Error(codes.Unavailable, status.Convert(err).Message())
	}
	return &csi.NodePublishVolumeResponse{}, err
}

// serves reports whether the mounted target t satisfies wanted. It ignores mount options and access modes, since those
// can be edited while pods run, and such pods still need their keys renewed.
func (t target) serves(wanted target) bool {
	return t.Volume == wanted.Volume && t.Data == wanted.Data && t.ReadOnly == wanted.ReadOnly &&
		t.Access.Group == wanted.Access.Group
}

func (s *Server) publish(ctx context.Context, wanted target, location volume.Location, given secret.Secret) error {
	m, release, err := s.pool.acquire(ctx, given, wanted.Access.Options)
	if err != nil {
		return err
	}
	defer release()
	tree, err := prepareBind(m, location, wanted.Access)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	if err := s.targets.add(wanted, func() error { return attach(tree, wanted.Path) }); err != nil {
		return err
	}
	slog.Info("published", "volume", wanted.Volume, "target", wanted.Path, "mount", m.ID())
	return nil
}

func (s *Server) republish(ctx context.Context, wanted target, location volume.Location, given secret.Secret) error {
	m, err := s.pool.behind(wanted.Path)
	switch {
	case err != nil:
		return err
	case s.pool.isDead(m, wanted.Path):
		slog.Warn("the mount is dead; the pod's containers get a new one when they restart", "target", wanted.Path)
		return s.publish(ctx, wanted, location, given)
	case m == "":
		return status.Errorf(codes.Unavailable, "somebody has unmounted the driver's mount behind %s: restart the pod", wanted.Path)
	}
	return s.pool.renew(ctx, m, given.Key)
}

// NodeUnpublishVolume unmounts a pod's volume. It works even if the cluster is unreachable or the mount is dead.
func (s *Server) NodeUnpublishVolume(_ context.Context, request *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	if request.VolumeId == "" || !filepath.IsAbs(request.TargetPath) {
		return nil, volume.Invalid("the volume's id and an absolute target path are required")
	}
	path := resolve(request.TargetPath)
	release, err := s.occupy(path)
	if err != nil {
		return nil, err
	}
	defer release()
	present, err := s.targets.find(path)
	if err != nil {
		return nil, err
	}
	if present != nil && present.Volume != "" && present.Volume != request.VolumeId {
		return nil, status.Errorf(codes.NotFound, "%s has the volume %q, not %q", path, present.Volume, request.VolumeId)
	}
	if err := detach(path); err != nil {
		return nil, err
	}
	slog.Info("unpublished", "volume", request.VolumeId, "target", path)
	s.pool.sweep()
	return &csi.NodeUnpublishVolumeResponse{}, s.targets.forget(path)
}
