// shoal-csi is the Kubernetes driver of Shoal. docs/internals/csi.md says how its three processes work together.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"shoal-csi/internal/controller"
	"shoal-csi/internal/mounts"
	"shoal-csi/internal/node"
	"shoal-csi/internal/service"
	"shoal-csi/internal/supervisor"
)

var version = "unknown" // set by ./build

const usage = `Usage: shoal-csi COMMAND [options]

  controller  Creates, expands, snapshots and deletes volumes
  node        Gives volumes to the pods of a node
  supervisor  Runs the mounts of a node, and takes over those of the previous supervisor
  probe       Checks that a controller or node plugin answers
  version     Prints the version

'shoal-csi COMMAND --help' shows the options.
`

func main() {
	if len(os.Args) < 2 {
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	flags := flag.NewFlagSet("shoal-csi "+os.Args[1], flag.ExitOnError)
	var err error
	switch os.Args[1] {
	case "controller":
		err = runController(ctx, flags)
	case "node":
		err = runNode(ctx, flags)
	case "supervisor":
		err = runSupervisor(ctx, flags)
	case "probe":
		endpoint := endpointFlag(flags)
		parse(flags)
		err = service.Probe(ctx, *endpoint)
	case "version", "--version":
		fmt.Println("shoal-csi", version)
	case "help", "--help", "-h":
		fmt.Print(usage)
	default:
		fmt.Fprintf(os.Stderr, "shoal-csi: there is no command %q\n\n%s", os.Args[1], usage)
		os.Exit(2)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", flags.Name(), err)
		os.Exit(1)
	}
}

func parse(flags *flag.FlagSet) {
	flags.Parse(os.Args[2:])
	if flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "%s: %q is not an option; see --help\n", flags.Name(), flags.Arg(0))
		os.Exit(2)
	}
}

func endpointFlag(flags *flag.FlagSet) *string {
	return flags.String("endpoint", "/csi/csi.sock", "Path of the CSI `socket`")
}

func nameFlag(flags *flag.FlagSet) *string {
	return flags.String("name", "csi.shoal", "The `name` of the CSIDriver object")
}

func stateFlag(flags *flag.FlagSet) *string {
	return flags.String("state-dir", "/run/shoal-csi", "The `directory` that node plugin and supervisor share")
}

func runController(ctx context.Context, flags *flag.FlagSet) error {
	endpoint, name := endpointFlag(flags), nameFlag(flags)
	parse(flags)
	server, err := service.Listen(*endpoint, *name, version)
	if err != nil {
		return err
	}
	csi.RegisterControllerServer(server, &controller.Server{})
	return server.Run(ctx)
}

func runNode(ctx context.Context, flags *flag.FlagSet) error {
	name, stateDir := nameFlag(flags), stateFlag(flags)
	id := flags.String("node-id", "", "The `name` of this node (required)")
	kubelet := flags.String("kubelet-dir", "/var/lib/kubelet", "The kubelet's `directory`, at the same path as on the host")
	parse(flags)
	if *id == "" {
		return errors.New("--node-id is missing: give the name of this node")
	}
	state, err := mounts.OpenState(*stateDir)
	if err != nil {
		return err
	}
	plugin, err := node.Start(ctx, *id, state)
	if err != nil {
		return err
	}
	server, err := service.Listen(filepath.Join(*kubelet, "plugins", *name, "csi.sock"), *name, version)
	if err != nil {
		return err
	}
	csi.RegisterNodeServer(server, plugin)
	return server.RunRegistered(ctx, filepath.Join(*kubelet, "plugins_registry"))
}

func runSupervisor(ctx context.Context, flags *flag.FlagSet) error {
	stateDir := stateFlag(flags)
	program := flags.String("shoal", "shoal", "The `program` that mounts")
	readyFile := flags.String("ready-file", "", "A `file` to create once all mounts are taken over")
	cacheDir := flags.String("cache-dir", "", "A `directory` on a local disk, for the caches of mounts with cache_size")
	parse(flags)
	if *cacheDir != "" && (!filepath.IsAbs(*cacheDir) || strings.Contains(*cacheDir, ",")) {
		return errors.New("--cache-dir must be an absolute path without commas")
	}
	state, err := mounts.OpenState(*stateDir)
	if err != nil {
		return err
	}
	return supervisor.Run(ctx, state, *program, *cacheDir, *readyFile)
}
