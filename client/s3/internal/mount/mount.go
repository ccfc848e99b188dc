// Package mount changes the working directory to the directory that holds the buckets, on a mount that follows no
// symbolic links.
package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

// Location says where the buckets are: either in Dir, on an existing mount, or in the cluster's directory Root. Config,
// Meta and Key are optional, and apply only to Root.
type Location struct{ Dir, Root, Config, Meta, Key string }

// Enter makes the buckets' directory the working directory, and mounts it first unless at.Dir is set. Cancelling ctx
// ends the wait for that mount. The caller must call Leave on the result.
func Enter(ctx context.Context, at Location) (*Mount, error) {
	m := &Mount{}
	if at.Dir != "" {
		return m, enterExisting(at.Dir)
	}
	if said, err := at.shoal(ctx, "mkdir", "-p", "shoal:"+at.Root).CombinedOutput(); errors.Is(err, exec.ErrNotFound) {
		return m, errors.New("the program shoal is neither beside this one nor in PATH: install shoal-client")
	} else if err != nil {
		return m, fmt.Errorf("cannot use shoal:%s: %s", at.Root, cmp.Or(strings.TrimSpace(string(said)), err.Error()))
	}
	point, err := os.MkdirTemp("", "shoal-s3-")
	if err != nil {
		return m, err
	}
	defer os.Remove(point)
	defer detach(point)
	m.start(at.shoal(context.Background(), "mount", "--foreground", "--log-level=warning", "-o", "noexec,nosharecache", at.Root, point))
	if err := m.await(ctx, point); err != nil {
		return m, err
	}
	private, err := clonePrivately(point)
	if err != nil {
		return m, fmt.Errorf("cannot make a mount with nosymfollow (%w): run as root, allow user namespaces, or use --dir", err)
	}
	defer unix.Close(private)
	return m, unix.Fchdir(private)
}

// Mount tracks the "shoal mount" process that Enter started, if any. Its mount is private: it appears in no mount
// table, and the kernel unmounts it when its last user exits, even after a crash.
type Mount struct {
	process *os.Process
	ended   chan struct{}
	result  error
}

func (at Location) shoal(ctx context.Context, words ...string) *exec.Cmd {
	self, _ := os.Executable()
	program, err := exec.LookPath(filepath.Join(filepath.Dir(self), "shoal"))
	if err != nil {
		program = "shoal"
	}
	for name, value := range map[string]string{"config": at.Config, "meta": at.Meta, "key": at.Key} {
		if value != "" {
			words = append(words, "--"+name+"="+value)
		}
	}
	command := exec.CommandContext(ctx, program, words...)
	command.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "SHOAL_S3_") || strings.HasPrefix(variable, "NOTIFY_SOCKET=")
	})
	return command
}

// relay writes to this process's current standard error, so the mount's messages follow when the log is reopened.
type relay struct{}

func (relay) Write(text []byte) (int, error) { return os.Stderr.Write(text) }

func (m *Mount) start(command *exec.Cmd) {
	// Give the mount its own process group, so that it survives a Ctrl-C while the gateway finishes its requests.
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: unix.SIGTERM}
	command.Stderr, command.WaitDelay = relay{}, time.Second
	m.ended = make(chan struct{})
	started := make(chan *os.Process)
	go func() {
		runtime.LockOSThread() // Pdeathsig fires when the thread that started the child exits, so keep this thread
		defer close(m.ended)
		m.result = command.Start()
		if started <- command.Process; m.result == nil {
			m.result = command.Wait()
		}
	}()
	m.process = <-started
}

func (m *Mount) await(ctx context.Context, point string) error {
	for {
		above, err := os.Stat(filepath.Dir(point))
		if err != nil {
			return err
		}
		if info, err := os.Stat(point); err == nil && files.Stat(info).Dev != files.Stat(above).Dev {
			return nil
		}
		select {
		case <-m.ended:
			return fmt.Errorf("shoal mount failed: %v", m.result)
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func detach(point string) {
	if unix.Unmount(point, unix.MNT_DETACH) == unix.EPERM {
		exec.Command("fusermount3", "-u", "-z", point).Run()
	}
}

// Leave stops the mount process that Enter started, if any, and kills it after 10 s, as when the cluster is
// unreachable. That is safe because every acknowledged write is already durable. Leave keeps the working directory, or
// a late S3 request would be served from this machine's local files.
func (m *Mount) Leave() {
	if m.process == nil {
		return
	}
	m.process.Signal(unix.SIGTERM)
	select {
	case <-m.ended:
	case <-time.After(10 * time.Second):
		m.process.Kill()
	}
}
