package supervisor

import (
	"bufio"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"shoal-csi/internal/mounts"
)

// mountOptions returns the -o argument for a mount. On a node without a cache directory it omits the cache options
// instead of failing, because an existing mount must still be taken over.
func mountOptions(spec mounts.Spec, cacheDir string) string {
	options := strings.Split(spec.Options, ",")
	if spec.Cache != "" && cacheDir != "" {
		options = append(options, "cache="+filepath.Join(cacheDir, filepath.Base(spec.Cache)))
	} else if spec.WantsCache() {
		slog.Warn("a mount with cache_size gets no cache: set driver.node.cacheDir in the chart, or --cache-dir")
		options = slices.DeleteFunc(options, func(one string) bool { return strings.HasPrefix(one, "cache_size") })
	}
	return "allow_other," + strings.Join(options, ",")
}

// startKeeper runs `shoal mount`, and returns once that process serves the mount. The process decides by itself whether
// to take over a running mount, recover a crashed one from the file descriptors saved in holder, or mount anew.
func startKeeper(program, cacheDir string, m mounts.Mount, holder *mounts.Holder) (*os.Process, error) {
	spec, err := m.Spec()
	if err != nil {
		return nil, err
	}
	held, err := holder.Copies(m)
	if err != nil {
		return nil, err
	}
	defer held.Close()
	arguments := []string{program, "mount", "--foreground", "--config", os.DevNull, "--socket", m.Socket(),
		"--key", m.KeyFile(), "--meta", spec.Meta, "-o", mountOptions(spec, cacheDir)}
	if len(held) > 0 {
		arguments = append(arguments, "--inherit", strconv.Itoa(len(held)))
	}
	process, output, err := spawn(append(arguments, m.Point()), held)
	if err != nil {
		return nil, fmt.Errorf("can't run %s: %w", program, err)
	}
	ready, lastLine := make(chan struct{}), make(chan string, 1)
	go func() { lastLine <- relay(m, output, ready) }()
	select {
	case <-ready:
		return process, nil
	case line := <-lastLine:
		how, _ := process.Wait()
		return nil, fmt.Errorf("%s (%s)", line, how)
	}
}

// spawn starts a process that inherits the descriptors in held, and returns it with a pipe of its stdout and stderr. It
// avoids os/exec, which would need the descriptors wrapped in os.File.
func spawn(arguments []string, held mounts.Descriptors) (process *os.Process, output *os.File, err error) {
	output, writer, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer writer.Close()
	files := []uintptr{uintptr(syscall.Stdin), writer.Fd(), writer.Fd()}
	for _, fd := range held {
		files = append(files, uintptr(fd))
	}
	// Kubernetes sets SHOAL_* variables for Services named shoal or shoal-*. Remove them, or the mount would read them
	// as settings.
	environment := slices.DeleteFunc(os.Environ(), func(one string) bool { return strings.HasPrefix(one, "SHOAL_") })
	// Give the child its own process group, so that it doesn't get the supervisor's SIGTERM, which would make it
	// unmount.
	pid, err := syscall.ForkExec(arguments[0], arguments,
		&syscall.ProcAttr{Env: environment, Files: files, Sys: &syscall.SysProcAttr{Setpgid: true}})
	if err != nil {
		output.Close()
		return nil, nil, err
	}
	process, err = os.FindProcess(pid)
	return process, output, err
}

// relay copies the mount process's output to the log until EOF, and closes ready when the process prints "ready". It
// returns the last logged line that is not a "next: " hint for users.
func relay(m mounts.Mount, output *os.File, ready chan<- struct{}) (last string) {
	defer output.Close()
	for lines := bufio.NewReader(output); ; {
		line, err := lines.ReadString('\n')
		if line = strings.TrimSpace(line); line == "ready" && ready != nil {
			close(ready)
			ready = nil
		} else if line != "" {
			fmt.Fprintf(os.Stderr, "mount %s: %s\n", m.ID(), line)
			if !strings.HasPrefix(line, "next: ") {
				last = line
			}
		}
		if err != nil {
			return last
		}
	}
}
