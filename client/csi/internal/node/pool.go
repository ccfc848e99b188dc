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
	supervisorTimeout = 3 * time.Second // for one that is just starting; the kubelet retries, too
)

// pool has the node's mounts, one for each key and options.
type pool struct {
	state  mounts.State
	holder *mounts.Holder

	mutex   sync.Mutex           // also guards changes to the mounts' files. Never held while a mount or cluster is asked
	pending map[mounts.Mount]int // calls that are about to bind it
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

// acquire gives a running mount, which stays until it is released and has no bind mounts.
func (p *pool) acquire(ctx context.Context, given secret.Secret, options string) (m mounts.Mount, release func(), err error) {
	// Tried even if the mount exists: when a lookup fails there, the kernel unmounts what other pods have below that name.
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

// reserve compares whole keys, so that only those share a mount who could have made it.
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
	// A later mount of the same root gets the same name, and so finds what was cached. Two at once can't share it.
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

// start asks the supervisor even for a mount that exists. Without one, using the mount would block.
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

// isDead believes only the kernel: a mount that is slow or waits for its cluster must not be replaced. The path is in
// the mount, which may be unknown ("").
func (p *pool) isDead(m mounts.Mount, path string) bool {
	if m != "" && p.holder.Hold(m) {
		return false
	}
	_, err := statfs(path)
	return errors.Is(err, unix.ENOTCONN)
}

// behind gives the mount of which the target is a bind mount, or "" if that is gone.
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
