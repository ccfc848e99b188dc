package controller

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal"
	"shoal-csi/internal/secret"
	"shoal-csi/internal/volume"
)

const (
	shared    = syscall.F_RDLCK
	exclusive = syscall.F_WRLCK

	lockTimeout = 5 * time.Second // also breaks a deadlock between two calls
	lockRetry   = 20 * time.Millisecond
)

// call is one request's session with the cluster, and its locks.
type call struct {
	ctx       context.Context // cancels only the waiting for locks
	files     *secret.Connection
	locks     []lock
	afterStep func()
}

// lock is a byte-range lock on one byte of an empty file that is never removed.
type lock struct {
	file   *shoal.File
	kind   int
	offset int64
}

func (l lock) try() error { return l.file.LockRange(l.kind, l.offset, 1, false) }

func (s *Server) begin(ctx context.Context, fields map[string]string, setting string) (*call, error) {
	given, err := secret.Parse(fields, setting)
	if err != nil {
		return nil, err
	}
	files, err := given.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &call{ctx: ctx, files: files, afterStep: s.AfterStep}, nil
}

func (c *call) end() {
	for _, held := range c.locks {
		held.file.Close()
	}
	c.files.Close()
}

// private returns the path of one of the driver's own files in the directory of a StorageClass.
func private(directory, name string) string { return path.Join(directory, ".shoal-csi", name) }

// lock locks a volume or snapshot, which need not exist, until the call ends. id.Directory must exist.
func (c *call) lock(id volume.ID, kind int) error {
	if err := c.files.Mkdir(private(id.Directory, ""), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	file, err := c.files.OpenFile(private(id.Directory, "locks"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	hash := fnv.New64a()
	fmt.Fprintf(hash, "%s:%s", id.Kind, id.Name)
	wanted := lock{file, kind, int64(hash.Sum64() >> 2)}
	start := time.Now()
	for err = wanted.try(); errors.Is(err, syscall.EAGAIN); err = wanted.try() {
		if time.Since(start) > lockTimeout || c.ctx.Err() != nil {
			err = status.Errorf(codes.Aborted, "another call is still at work on %s, such as a large clone or deletion", id.Name)
			break
		}
		time.Sleep(lockRetry)
	}
	if err != nil {
		file.Close()
		return err
	}
	c.locks = append(c.locks, wanted)
	return nil
}

// sync makes the call's changes survive a power cut, by syncing one of its lock files. That flushes the metaserver's
// single log, and so all earlier metadata changes; clones sync their own data. FS.Sync would instead wait for every
// chunkserver.
func (c *call) sync() error {
	if len(c.locks) == 0 { // a call without locks has changed nothing
		return nil
	}
	return c.locks[0].file.Sync()
}

// steps runs the changes in order until one fails. It rechecks the call's locks before each, so that a controller that
// lost them while cut off from the cluster stops.
func (c *call) steps(changes ...func() error) error {
	for _, change := range changes {
		for _, held := range c.locks {
			if err := held.try(); err != nil {
				return status.Errorf(codes.Aborted, "the call has lost its lock: %v", err)
			}
		}
		if err := change(); err != nil {
			return err
		}
		if c.afterStep != nil {
			c.afterStep()
		}
	}
	return nil
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// missingAs returns replacement if err says that a path does not exist, and err otherwise.
func missingAs(err, replacement error) error {
	if isMissing(err) {
		return replacement
	}
	return err
}

// managing adds advice to a permission error from changing a quota, trash or snapshot.
func managing(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: the controller needs a key from 'shoal key client NAME --root DIR --manage'", err)
	}
	return err
}
