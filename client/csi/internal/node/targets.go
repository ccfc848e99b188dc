package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal-csi/internal/mounts"
	"shoal-csi/internal/volume"
)

// target describes a volume as it is mounted for one pod.
type target struct {
	Path     string        `json:"path"`
	Volume   string        `json:"volume"`
	Data     string        `json:"data"`
	Access   volume.Access `json:"access"`
	ReadOnly bool          `json:"read_only"` // as the pod requests; can't change while the pod runs
}

// targets stores a JSON file for each volume mounted for a pod. The file is written before mounting, and is valid only
// while its path is mounted.
type targets struct {
	directory string
	adding    sync.Mutex
}

// resolve returns path as it would appear in the mount table, without accessing what is mounted there.
func resolve(path string) string {
	path = filepath.Clean(path)
	if parent, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		return filepath.Join(parent, filepath.Base(path))
	}
	return path
}

func (t *targets) file(path string) string { return filepath.Join(t.directory, volume.Hash(path)) }

// find returns the target mounted at path, or nil if nothing is mounted there. If the target's JSON file is lost, only
// Path is set.
func (t *targets) find(path string) (*target, error) {
	table, err := mounts.ReadTable()
	entry, mounted := table[path]
	if err != nil || !mounted {
		return nil, err
	}
	if !entry.Shoal {
		return nil, status.Errorf(codes.FailedPrecondition, "another file system is mounted at %s: unmount it", path)
	}
	found := &target{Path: path}
	if err := mounts.ReadJSON(t.file(path), found); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return found, nil
}

// add records a target and mounts it.
func (t *targets) add(wanted target, mount func() error) error {
	if wanted.Access.Exclusive {
		t.adding.Lock()
		defer t.adding.Unlock()
		if err := t.checkAlone(wanted); err != nil {
			return err
		}
	}
	if err := mounts.WriteJSON(t.file(wanted.Path), wanted); err != nil {
		return err
	}
	return mount()
}

func (t *targets) checkAlone(wanted target) error {
	table, err := mounts.ReadTable()
	if err != nil {
		return err
	}
	files, err := os.ReadDir(t.directory)
	for _, file := range files {
		var other target
		if mounts.ReadJSON(filepath.Join(t.directory, file.Name()), &other) == nil &&
			other.Volume == wanted.Volume && other.Path != wanted.Path && table[other.Path].Shoal {
			return status.Errorf(codes.FailedPrecondition, "%s is ReadWriteOncePod, and in use at %s", wanted.Volume, other.Path)
		}
	}
	return err
}

func (t *targets) forget(path string) error { return mounts.RemoveFile(t.file(path)) }
