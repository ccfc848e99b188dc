package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"shoal-csi/internal/mounts"
	"shoal-csi/internal/secret"
)

const (
	sweepInterval     = 10 * time.Second
	supervisorTimeout = 3 * time.Second // how long to wait for a starting supervisor; the kubelet also retries
)

// pool manages the node's mounts, one for each combination of client key and mount options.
type pool struct {
	state  mounts.State
	holder *mounts.Holder

	// Guards pending, and the adding, changing and retiring of mounts. Never held while waiting for a mount or a
	// cluster.
	mutex   sync.Mutex
	pending map[mounts.Mount]int // number of calls that are about to bind-mount from each mount
}

func newPool(state mounts.State, holder *mounts.Holder) *pool {
	p := &pool{state: state, holder: holder, pending: map[mounts.Mount]int{}}
	go func() {
		for ; ; time.Sleep(sweepInterval) {
			p.sweep()
		}
	}()
	return p
}

// acquire returns a running mount, which stays until it is released and has no bind mounts.
func (p *pool) acquire(ctx context.Context, given secret.Secret, options string) (m mounts.Mount, release func(), err error) {
	// Test the key on a separate connection, even if the mount exists. If a bad key made a lookup fail inside the
	// shared mount, the kernel would unmount other pods' bind mounts below that name.
	root, err := given.Try(ctx)
	if err != nil {
		return "", nil, err
	}
	for ctx.Err() == nil {
		if m, err = p.reserve(mounts.Spec{Meta: given.Meta, Options: options, Root: root}, given.Key); err != nil {
			return "", nil, err
		}
		if err = p.start(ctx, m); err == nil {
			if !p.isDead(m, m.Point()) {
				return m, func() { p.release(m) }, nil
			}
			slog.Warn("replacing a dead mount", "mount", m.ID())
			p.mutex.Lock()
			err = m.Retire()
			p.mutex.Unlock()
		}
		p.release(m)
		if err != nil {
			return "", nil, err
		}
	}
	return "", nil, ctx.Err()
}

// reserve finds or adds a mount for wanted and key, and keeps it from being removed. It compares whole keys, so that a
// mount is shared only with callers who could have created it.
func (p *pool) reserve(wanted mounts.Spec, key secret.Key) (mounts.Mount, error) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	all, err := p.state.Mounts()
	if err != nil {
		return "", err
	}
	caches := map[string]bool{}
	for _, m := range all {
		spec, err := m.Spec()
		caches[spec.Cache] = true
		if err != nil || spec.Meta != wanted.Meta || spec.Options != wanted.Options || spec.Root != wanted.Root {
			continue
		}
		if present, _ := m.Key(); present == key {
			p.pending[m]++
			return m, nil
		}
	}
	// Pick the first unused cache name for this root. A later mount of the root then finds the cached data, while
	// concurrent mounts, which can't share a cache, get different names.
	for number := 1; wanted.WantsCache() && (wanted.Cache == "" || caches[wanted.Cache]); number++ {
		wanted.Cache = fmt.Sprintf("%s-%d-%d", wanted.Root.Cluster, wanted.Root.Inode, number)
	}
	m, err := p.state.Add(wanted, key)
	if err == nil {
		p.pending[m]++
	}
	return m, err
}

func (p *pool) release(m mounts.Mount) {
	p.mutex.Lock()
	if p.pending[m]--; p.pending[m] == 0 {
		delete(p.pending, m)
	}
	p.mutex.Unlock()
	p.sweep()
}

// start asks the supervisor to start m. It asks even if m is already mounted, since accessing a mount whose process has
// died could block unless a supervisor restarts it.
func (p *pool) start(ctx context.Context, m mounts.Mount) error {
	for begun := time.Now(); ; time.Sleep(retryInterval) {
		_, err := mounts.Ask(ctx, p.state.SupervisorSocket(), mounts.Start, m.ID())
		switch {
		case err == nil:
			return nil
		case errors.As(err, new(mounts.Refusal)):
			return fmt.Errorf("can't mount: %w", err)
		case ctx.Err() != nil || time.Since(begun) > supervisorTimeout:
			return fmt.Errorf("the supervisor does not answer; check the keepers' pod on this node: %w", err)
		}
	}
}

// isDead reports whether the kernel says that the FUSE connection at path is closed. A mount that is only slow, or
// waits for its cluster, is not dead and must not be replaced. m is the mount that holds path, or "" if unknown.
func (p *pool) isDead(m mounts.Mount, path string) bool {
	if m != "" && p.holder.Hold(m) {
		return false
	}
	_, err := statfs(path)
	return errors.Is(err, unix.ENOTCONN)
}

// behind returns the mount of which target is a bind mount, or "" if that mount is gone.
func (p *pool) behind(target string) (mounts.Mount, error) {
	table, err := mounts.ReadTable()
	if err != nil {
		return "", err
	}
	all, err := p.state.Mounts()
	for _, m := range all {
		if table.Has(m) && table[m.Point()] == table[target] {
			return m, nil
		}
	}
	return "", err
}

// sweep removes the mounts that nobody uses. What fails is tried again the next time.
func (p *pool) sweep() {
	unused, err := p.retireUnused()
	for _, m := range unused {
		if unlock, busy := m.TryLock(); busy == nil {
			err = errors.Join(err, m.Remove())
			unlock()
		}
	}
	if err != nil {
		slog.Warn("can't remove an unused mount", "error", err)
	}
}

func (p *pool) retireUnused() (unused []mounts.Mount, err error) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	table, err := mounts.ReadTable()
	if err != nil {
		return nil, err
	}
	all, err := p.state.Mounts()
	for _, m := range all {
		if p.pending[m] > 0 || table.InUse(m) || p.holder.AwaitsKeeper(m) {
			continue
		}
		if err := m.Retire(); err != nil {
			return unused, err
		}
		unused = append(unused, m)
	}
	return unused, err
}
