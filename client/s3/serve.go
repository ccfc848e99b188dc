package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"

	"shoal-s3/internal/accounts"
	"shoal-s3/internal/daemon"
	"shoal-s3/internal/mount"
	"shoal-s3/internal/server"
	"shoal-s3/internal/store"
)

// serve runs the gateway. It returns on a fatal error, or once ctx is cancelled and the requests under way have
// finished or run out of time.
func serve(ctx context.Context, o *options) error {
	hangUp := make(chan os.Signal, 1)
	signal.Notify(hangUp, unix.SIGHUP)
	if o.pidFile != "" {
		if err := daemon.TakePidFile(o.pidFile); err != nil {
			return err
		}
		defer os.Remove(o.pidFile)
	}
	var monitor server.Monitor
	if o.http != "" {
		if err := monitor.Listen(o.http); err != nil {
			return err
		}
	}
	hasClusterKey := o.HasClusterKey(ctx)
	mounted, err := mount.Enter(ctx, o.Location)
	defer mounted.Leave()
	if err != nil {
		return err
	}
	if err := mount.CheckLinks(); err != nil {
		return fmt.Errorf("cannot serve %s: %w", o.Dir+o.Root, err)
	}
	buckets, err := store.New(o.lifecycleDay)
	if err != nil {
		return err
	}
	gateway, err := server.Start(o.Options, buckets, &monitor)
	if err != nil {
		return err
	}
	monitor.Probe()
	if err := daemon.Ready(gateway.URL(), o.logFile); err != nil {
		return err
	}
	log.Printf("shoal-s3 %s serves %q at %s", version, o.Dir+o.Root, gateway.URL())
	if hasClusterKey {
		log.Print("warning: this gateway holds the cluster's key; give it one from `shoal key client s3 --root DIR`")
	}
	if all, err := accounts.List(); err != nil || len(all) == 0 {
		warn(cmp.Or(err, errors.New("there are no accounts; make one with `shoal-s3 user add NAME`")))
	}
	if o.lifecycleDay < fullDay {
		log.Printf("warning: lifecycle rules count days of %v, so this gateway deletes objects early in all buckets", o.lifecycleDay)
	}
	go func() {
		for ; ; time.Sleep(min(time.Hour, o.lifecycleDay)) {
			warn(buckets.Sweep())
		}
	}()
	return supervise(ctx, gateway, &monitor, hangUp, o)
}

func supervise(ctx context.Context, gateway *server.Server, monitor *server.Monitor, hangUp <-chan os.Signal, o *options) error {
	mountDied := make(chan struct{})
	go func() {
		for !mount.IsDead(monitor.Probe()) {
			time.Sleep(time.Second)
		}
		close(mountDied)
	}()
	for {
		select {
		case <-ctx.Done():
			log.Print("stopping")
			daemon.Notify("STOPPING=1")
			if err := gateway.Drain(o.stopDelay); err != nil {
				log.Print("warning: some requests did not finish: ", err)
			}
			return nil
		case err := <-gateway.Failed:
			return fmt.Errorf("stopped serving: %v", err)
		case <-mountDied:
			return errors.New("the mount has died, or the metadata was restored: start the gateway again, with --dir on a new mount")
		case <-hangUp:
			warn(daemon.OpenLog(o.logFile))
		case <-time.After(time.Minute):
		}
		warn(gateway.LoadCertificate())
	}
}

func warn(err error) {
	if err != nil {
		log.Printf("warning: %q", err)
	}
}
