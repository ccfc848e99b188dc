package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"google.golang.org/grpc"
	kubelet "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

var errRefused = errors.New("the kubelet refused the driver")

// RunRegistered serves like Run, and also registers with the kubelet through a socket in the directory `registry`. It
// fails if the kubelet refuses the driver, so that the pod does not look healthy.
func (s *Server) RunRegistered(ctx context.Context, registry string) error {
	listener, err := listen(filepath.Join(registry, s.name+"-reg.sock"))
	if err != nil {
		return fmt.Errorf("can't register with the kubelet; check --kubelet-dir: %w", err)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	server := grpc.NewServer()
	kubelet.RegisterRegistrationServer(server, &registration{plugin: s, stop: stop})
	go server.Serve(listener)
	defer server.Stop()
	err = s.Run(ctx)
	if cause := context.Cause(ctx); errors.Is(cause, errRefused) {
		return cause
	}
	return err
}

type registration struct {
	kubelet.UnimplementedRegistrationServer
	plugin *Server
	stop   context.CancelCauseFunc
}

func (r *registration) GetInfo(context.Context, *kubelet.InfoRequest) (*kubelet.PluginInfo, error) {
	return &kubelet.PluginInfo{Type: kubelet.CSIPlugin, Name: r.plugin.name, Endpoint: r.plugin.listener.Addr().String(),
		SupportedVersions: []string{"1.0.0"}}, nil
}

func (r *registration) NotifyRegistrationStatus(_ context.Context, s *kubelet.RegistrationStatus) (*kubelet.RegistrationStatusResponse, error) {
	if s.PluginRegistered {
		slog.Info("registered with the kubelet")
	} else {
		r.stop(fmt.Errorf("%w: %s", errRefused, s.Error))
	}
	return &kubelet.RegistrationStatusResponse{}, nil
}
