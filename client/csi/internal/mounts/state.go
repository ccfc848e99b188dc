// Package mounts is what the node plugin and the supervisor share: a directory with the node's mounts, the messages
// between them, and copies of the mounts' descriptors. Consecutive versions of the two programs must work together.
//
// Any access to the files in a mount may block for minutes, so this package makes none. It never removes a directory
// recursively either, since its contents could be the files of a cluster.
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
	maxStateBytes  = 60 // longest state directory path; socket paths have a length limit
	defaultTimeout = 5 * time.Minute
)

// State is the directory that the node plugin and the supervisor share. Nothing in it needs to survive a reboot.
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
		directory, err = filepath.EvalSymlinks(directory) // the mount table has resolved paths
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

// Mount returns the Mount with the given id, which need not exist.
func (s State) Mount(id string) Mount { return Mount(string(s) + "/mounts/" + filepath.Base(id)) }

// Mounts lists all mounts, including half created and half removed ones.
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

// Spec describes a mount. A mount always covers the whole directory tree that its client key gives access to.
type Spec struct {
	Meta       string      `json:"meta"`
	Options    string      `json:"options"`
	Root       secret.Root `json:"root"`
	FormerKeys []string    `json:"former_keys"` // hashes of the keys that the mount used before
	Cache      string      `json:"cache"`       // the name of its cache's directory, if it has the option cache_size
}

// WantsCache reports whether the options ask for a cache on the node's disk.
func (s Spec) WantsCache() bool { return strings.Contains(s.Options, "cache_size") }

// Timeout returns the value of the mount option "timeout", or the default.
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

// Mount is the directory of one mount. Only the plugin changes the key file and the description (Spec) in it.
type Mount string

func (m Mount) ID() string       { return filepath.Base(string(m)) }
func (m Mount) Point() string    { return string(m) + "/root" }
func (m Mount) Socket() string   { return string(m) + "/keeper" }
func (m Mount) KeyFile() string  { return string(m) + "/key" }
func (m Mount) specFile() string { return string(m) + "/spec.json" }

// Spec reads the mount's description. It fails with fs.ErrNotExist after Retire, or if the mount is half created.
func (m Mount) Spec() (spec Spec, err error) {
	err = ReadJSON(m.specFile(), &spec)
	return spec, err
}

func (m Mount) SetSpec(spec Spec) error { return WriteJSON(m.specFile(), spec) }

func (m Mount) Key() (secret.Key, error) {
	text, err := os.ReadFile(m.KeyFile())
	return secret.Key(text), err
}

// SetKey replaces the mount's key file. A running mount picks up the new key.
func (m Mount) SetKey(key secret.Key) error { return replaceFile(m.KeyFile(), []byte(key)) }

// Retire keeps the mount from being started, or used for more volumes.
func (m Mount) Retire() error { return RemoveFile(m.specFile()) }

// Remove detaches a retired mount and deletes its directory. The mount's process flushes its writes and exits once no
// container uses the mount either.
func (m Mount) Remove() error {
	for unix.Unmount(m.Point(), unix.MNT_DETACH) == nil {
	}
	entries, err := os.ReadDir(string(m))
	for _, entry := range entries {
		err = errors.Join(err, RemoveFile(filepath.Join(string(m), entry.Name())))
	}
	return errors.Join(err, RemoveFile(string(m)))
}

// TryLock locks the mount's directory. Hold the lock to start the mount's process, and to abort or remove the mount.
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

// WriteJSON atomically replaces file with value as JSON.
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
