// Package mounts is what the node plugin and the supervisor share: a directory with the node's mounts, the messages
// between them, and copies of the mounts' descriptors. Neighbouring versions of the two must work together.
//
// Any access to a mount may block for minutes, so this package makes none. It never removes a directory with its
// contents either, since those could be the files of a cluster.
package mounts

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"shoal-csi/internal/secret"
	"shoal-csi/internal/volume"
)

const (
	maxStateBytes  = 60 // the paths of sockets are short
	defaultTimeout = 5 * time.Minute
)

// State is the shared directory. Nothing in it needs to survive a reboot.
type State string

// OpenState makes the directory if it is missing.
func OpenState(directory string) (State, error) {
	for _, name := range []string{"mounts", "targets", "sockets"} {
		if err := os.MkdirAll(filepath.Join(directory, name), 0o700); err != nil {
			return "", err
		}
	}
	directory, err := filepath.Abs(directory)
	if err == nil {
		directory, err = filepath.EvalSymlinks(directory) // as in the mount table
	}
	if err == nil && len(directory) > maxStateBytes {
		err = fmt.Errorf("--state-dir %s is too long for sockets: choose a path of up to %d bytes", directory, maxStateBytes)
	}
	return State(directory), err
}

func (s State) Targets() string          { return string(s) + "/targets" }
func (s State) PluginLock() string       { return string(s) + "/sockets" }
func (s State) PluginSocket() string     { return string(s) + "/sockets/plugin" }
func (s State) SupervisorSocket() string { return string(s) + "/sockets/supervisor" }

// Mount gives the mount with an id, which need not exist.
func (s State) Mount(id string) Mount { return Mount(string(s) + "/mounts/" + filepath.Base(id)) }

// Mounts includes those that are half made or half removed.
func (s State) Mounts() ([]Mount, error) {
	entries, err := os.ReadDir(string(s) + "/mounts")
	var all []Mount
	for _, entry := range entries {
		all = append(all, s.Mount(entry.Name()))
	}
	return all, err
}

// Add describes a mount under a new id, for the supervisor to start.
func (s State) Add(spec Spec, key secret.Key) (Mount, error) {
	m := s.Mount(fmt.Sprintf("%016x", rand.Uint64()))
	if err := os.MkdirAll(m.Point(), 0o700); err != nil {
		return m, err
	}
	if err := m.SetKey(key); err != nil {
		return m, err
	}
	return m, m.SetSpec(spec)
}

// Spec describes a mount of the whole root of a key.
type Spec struct {
	Meta       string      `json:"meta"`
	Options    string      `json:"options"`
	Root       secret.Root `json:"root"`
	FormerKeys []string    `json:"former_keys"` // their hashes
	Cache      string      `json:"cache"`       // the name of its cache's directory, if it has the option cache_size
}

// WantsCache is whether the options ask for a cache on the node's disk.
func (s Spec) WantsCache() bool { return strings.Contains(s.Options, "cache_size") }

// Timeout is the mount's option of that name.
func (s Spec) Timeout() time.Duration {
	for option := range strings.SplitSeq(s.Options, ",") {
		if value, found := strings.CutPrefix(option, "timeout="); found {
			if timeout, ok := volume.ParseDuration(value); ok {
				return timeout
			}
		}
	}
	return defaultTimeout
}

// Mount is the directory of one mount. Only the plugin changes its files.
type Mount string

func (m Mount) ID() string       { return filepath.Base(string(m)) }
func (m Mount) Point() string    { return string(m) + "/root" }
func (m Mount) Socket() string   { return string(m) + "/keeper" }
func (m Mount) KeyFile() string  { return string(m) + "/key" }
func (m Mount) specFile() string { return string(m) + "/spec.json" }

// Spec fails with fs.ErrNotExist for a mount that is retired or half made.
func (m Mount) Spec() (spec Spec, err error) {
	err = ReadJSON(m.specFile(), &spec)
	return spec, err
}

func (m Mount) SetSpec(spec Spec) error { return WriteJSON(m.specFile(), spec) }

func (m Mount) Key() (secret.Key, error) {
	text, err := os.ReadFile(m.KeyFile())
	return secret.Key(text), err
}

// SetKey also reaches a running mount.
func (m Mount) SetKey(key secret.Key) error { return replaceFile(m.KeyFile(), []byte(key)) }

// Retire keeps the mount from being started, or used for more volumes.
func (m Mount) Retire() error { return RemoveFile(m.specFile()) }

// Remove unmounts a retired mount. Its keeper writes out and exits once no container has it either.
func (m Mount) Remove() error {
	for unix.Unmount(m.Point(), unix.MNT_DETACH) == nil {
	}
	entries, err := os.ReadDir(string(m))
	for _, entry := range entries {
		err = errors.Join(err, RemoveFile(filepath.Join(string(m), entry.Name())))
	}
	return errors.Join(err, RemoveFile(string(m)))
}

// TryLock must succeed before a keeper is started, and before the mount is given up or removed.
func (m Mount) TryLock() (unlock func(), err error) { return TryLock(string(m)) }

// TryLock locks a directory against all processes and goroutines, or fails with EAGAIN.
func TryLock(directory string) (unlock func(), err error) {
	fd, err := unix.Open(directory, unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err == nil {
		if err = unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); err == nil {
			return func() { unix.Close(fd) }, nil
		}
		unix.Close(fd)
	}
	return nil, &fs.PathError{Op: "lock", Path: directory, Err: err}
}

// ReadJSON reads what WriteJSON has written.
func ReadJSON(file string, value any) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, value); err != nil {
		return fmt.Errorf("%s is damaged: %w", file, err)
	}
	return nil
}

// WriteJSON replaces a file in one step.
func WriteJSON(file string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return replaceFile(file, text)
}

func replaceFile(file string, text []byte) error {
	if err := os.WriteFile(file+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// RemoveFile removes a file or an empty directory, if it exists.
func RemoveFile(file string) error {
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
