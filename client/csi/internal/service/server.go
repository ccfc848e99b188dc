// Package service is what the controller and the node plugin have in common as gRPC servers.
package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

const (
	stopTimeout  = 5 * time.Second // how long shutdown waits for running calls; Kubernetes retries the rest
	probeTimeout = 10 * time.Second
)

var driverName = regexp.MustCompile(`^[a-zA-Z0-9]([-.a-zA-Z0-9]{0,61}[a-zA-Z0-9])?$`)

// Server is a gRPC server with the CSI identity service. Register the controller or node service before Run.
type Server struct {
	*grpc.Server
	name     string
	listener net.Listener
}

// Listen returns a Server that listens on the Unix socket `endpoint`, replacing any socket already there.
func Listen(endpoint, name, version string) (*Server, error) {
	if !driverName.MatchString(name) {
		return nil, fmt.Errorf("%q can't be a driver's name: use up to 63 letters, digits, dashes and dots", name)
	}
	socket := socketPath(endpoint)
	if err := os.MkdirAll(filepath.Dir(socket), 0o750); err != nil {
		return nil, err
	}
	listener, err := listen(socket)
	if err != nil {
		return nil, err
	}
	server := &Server{grpc.NewServer(grpc.UnaryInterceptor(reportErrors)), name, listener}
	csi.RegisterIdentityServer(server, &identity{name: name, version: version})
	slog.Info("listening", "socket", socket, "driver", name, "version", version)
	return server, nil
}

func socketPath(endpoint string) string { return strings.TrimPrefix(endpoint, "unix://") }

func listen(socket string) (net.Listener, error) {
	if info, err := os.Lstat(socket); err == nil && info.Mode().Type() == fs.ModeSocket {
		os.Remove(socket)
	}
	return net.Listen("unix", socket)
}

// Run serves until the context is done.
func (s *Server) Run(ctx context.Context) error {
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(s.listener) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	go s.GracefulStop()
	select {
	case <-ended:
	case <-time.After(stopTimeout):
	}
	return nil
}

// Probe asks the server at the endpoint whether it runs.
func Probe(ctx context.Context, endpoint string) error {
	connection, err := grpc.NewClient("unix:"+socketPath(endpoint), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer connection.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err = csi.NewIdentityClient(connection).Probe(ctx, &csi.ProbeRequest{})
	return err
}

// reportErrors gives every error a code, and logs it. Requests are not logged, since they contain keys.
func reportErrors(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	response, err := handle(ctx, request)
	if err == nil {
		return response, nil
	}
	failure, hasCode := status.FromError(err)
	if !hasCode {
		failure = status.New(codeOf(err), err.Error())
	}
	slog.Warn(path.Base(info.FullMethod)+" failed", "code", failure.Code(), "error", failure.Message())
	return nil, failure.Err()
}

func codeOf(err error) codes.Code {
	switch {
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return codes.PermissionDenied
	case errors.Is(err, syscall.EDQUOT), errors.Is(err, syscall.ENOSPC):
		return codes.ResourceExhausted
	}
	return codes.Unavailable // not Internal, which Kubernetes takes to mean that the call had no effect
}
