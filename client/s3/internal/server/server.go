// Package server puts versitygw's S3 API in front of package store.
package server

import (
	"crypto/rand"
	"fmt"
	"reflect"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3api"
	"github.com/versity/versitygw/s3api/middlewares"

	"shoal-s3/internal/accounts"
	"shoal-s3/internal/store"
)

const (
	maxConnections = 16384
	maxRequests    = 2048             // concurrent requests, each of which can block a thread; further ones get SlowDown
	maxIdle        = 15 * time.Minute // for idle connections; longer than clients and load balancers keep one
	drainTime      = time.Minute
)

// Options configures a Server. TLSCert and TLSKey must be absolute paths.
type Options struct {
	Listen, Region, TLSCert, TLSKey string
	Domains                         []string // each normalized by HostName
}

// Server serves the buckets in the working directory.
type Server struct {
	Failed chan error // receives the error if the server stops serving

	options Options
	hosts   *hosts
	api     *s3api.S3ApiServer
	app     *fiber.App
	monitor *Monitor
}

// Start starts the S3 server, and returns once it is listening.
func Start(options Options, buckets *store.Store, monitor *Monitor) (_ *Server, err error) {
	s := &Server{Failed: make(chan error, 1), options: options, hosts: newHosts(options), monitor: monitor}
	listening := make(chan struct{})
	root := middlewares.RootUserConfig{Access: accounts.Nobody, Secret: rand.Text()}
	rights := ownerRights{accounts.NewService(), buckets}
	s.api, err = s3api.New(buckets, root, options.Region, rights, nil, nil, nil, outcomes{},
		s3api.WithQuiet(), s3api.WithKeepAlive(), s3api.WithConcurrencyLimiter(maxConnections, maxRequests),
		s3api.WithMiddleware("/", s.handle), s3api.WithOnListen(func() { close(listening) }))
	if err != nil {
		return nil, err
	}
	s.app = appOf(s.api)
	router{s.app, s.api.Router.Ctrl, buckets, rights, root, options.Region}.install()
	s.app.Server().ReadTimeout, s.app.Server().IdleTimeout = maxSilence, maxIdle
	s.app.Server().DisablePreParseMultipartForm = true // or anybody's forms would be spooled to /tmp
	if options.TLSCert != "" {
		allocate(&s.api.CertStorage)
	}
	if err := s.LoadCertificate(); err != nil {
		return nil, err
	}
	go func() { s.Failed <- s.api.ServeMultiPort([]string{options.Listen}) }()
	select {
	case err := <-s.Failed:
		return nil, fmt.Errorf("%w: choose another address with --listen", err)
	case <-listening:
		return s, nil
	}
}

// appOf returns versitygw's private fiber.App by reflection, because versitygw has no options for the HTTP server's
// settings.
func appOf(api *s3api.S3ApiServer) *fiber.App {
	field := reflect.ValueOf(api).Elem().FieldByName("app")
	return reflect.NewAt(field.Type().Elem(), field.UnsafePointer()).Interface().(*fiber.App)
}

// allocate sets a pointer field to a new value, for a type that is internal to another package and so can't be named.
func allocate[T any](field **T) { *field = new(T) }

// LoadCertificate loads or reloads the TLS certificate. If that fails, the previous certificate stays in use.
func (s *Server) LoadCertificate() error {
	if s.options.TLSCert == "" {
		return nil
	}
	if err := s.api.CertStorage.SetCertificate(s.options.TLSCert, s.options.TLSKey); err != nil {
		return fmt.Errorf("--tls-cert %s, --tls-key %s: %w", s.options.TLSCert, s.options.TLSKey, err)
	}
	if loaded, _ := s.api.CertStorage.GetCertificate(nil); loaded.Leaf != nil {
		s.hosts.certify(loaded.Leaf)
	}
	return nil
}

// URL is the endpoint for clients.
func (s *Server) URL() string {
	if s.options.TLSCert != "" {
		return "https://" + s.options.Listen
	}
	return "http://" + s.options.Listen
}

// Drain makes /readyz fail, waits delay for load balancers to notice, stops listening, and then waits up to drainTime
// for the requests under way.
func (s *Server) Drain(delay time.Duration) error {
	s.monitor.draining.Store(true)
	time.Sleep(delay)
	return s.app.ShutdownWithTimeout(drainTime) // versitygw would wait only ten seconds
}
