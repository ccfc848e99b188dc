// shoal-s3 serves the directories of a Shoal cluster as S3 buckets: see docs/use/s3.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"

	"golang.org/x/sys/unix"

	"shoal-s3/internal/daemon"
	"shoal-s3/internal/mount"
)

var version = "unknown" // set by ./build

func main() {
	unix.Umask(0o022)
	log.SetFlags(log.LstdFlags | log.LUTC)
	err := run(os.Args[1:])
	switch {
	case err == nil || err == flag.ErrHelp:
	case err == daemon.ErrReported:
		os.Exit(1)
	case errors.As(err, new(usageError)):
		fmt.Fprintf(os.Stderr, "shoal-s3: %v\nSee shoal-s3 --help.\n", err)
		os.Exit(2)
	default:
		fmt.Fprintln(os.Stderr, "shoal-s3:", err)
		os.Exit(1)
	}
}

func run(arguments []string) error {
	if len(arguments) == 2 && arguments[0] == mount.HelperCommand {
		return mount.RunHelper(arguments[1])
	}
	o, err := parse(arguments)
	if err != nil {
		return err
	}
	if o.daemon && len(o.words) == 0 && !daemon.IsChild() {
		return daemon.Detach()
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	context.AfterFunc(ctx, stop) // so that a second signal kills the process at once
	if len(o.words) > 0 {
		return runUser(ctx, o)
	}
	return serve(ctx, o)
}
