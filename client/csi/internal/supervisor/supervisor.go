// Package supervisor runs one keeper (the parent process of a Shoal mount) for each mount of a node. During an upgrade
// two supervisors run, and the one that listens on the supervisor socket is the leader. The leader starts a keeper for
// every live mount, which makes the other supervisor's keeper exit.
package supervisor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"shoal-csi/internal/mounts"
)

const (
	roundInterval = 250 * time.Millisecond
	lockRetry     = 10 * time.Millisecond
	// Failed attempts to take a mount over are retried with backoff, because each attempt may pause the mount.
	firstBackoff, longestBackoff = time.Second, time.Minute
)

type supervisor struct {
	leaving  context.Context
	state    mounts.State
	program  string
	cacheDir string // parent of the mounts' disk caches; empty if there is none
	holder   *mounts.Holder
	listener *mounts.Listener // used by Run's goroutine only
	changed  chan struct{}    // wakes Run's loop before roundInterval has passed

	mutex   sync.Mutex
	keepers map[mounts.Mount]*progress
	ended   bool // no more keepers may start
}

// progress is the state of this supervisor's keeper process for one mount, and when to retry a failed start.
type progress struct {
	running, serving bool
	backoff          time.Duration
	retryAt          time.Time
}

// Run returns when `leaving` is done and all mounts are handed over or unmounted.
func Run(leaving context.Context, state mounts.State, program, cacheDir, readyFile string) error {
	if err := mounts.RemoveFile(readyFile); err != nil {
		return err
	}
	program, err := exec.LookPath(program)
	if err != nil {
		return fmt.Errorf("check --shoal: %w", err)
	}
	s := &supervisor{leaving: leaving, state: state, program: program, cacheDir: cacheDir,
		holder: mounts.NewHolder(state, state.PluginSocket()), changed: make(chan struct{}, 1), keepers: map[mounts.Mount]*progress{}}
	if s.listener, err = mounts.Listen(state.SupervisorSocket(), s.answer); err != nil {
		return err
	}
	context.AfterFunc(leaving, func() {
		slog.Info("stopping as soon as every mount is taken over or unused")
		s.wake()
	})
	// From here on no error may end the process: its container would stop, and kill the processes of all mounts.
	for ready := false; ; {
		leads := s.lead()
		hasAll := leads && s.takeAll()
		if hasAll && !ready {
			ready = announce(readyFile)
		}
		if leaving.Err() != nil && (hasAll || !leads) && s.endIfIdle() {
			return nil
		}
		select {
		case <-s.changed:
		case <-time.After(roundInterval):
		}
	}
}

func announce(readyFile string) bool {
	if readyFile != "" {
		if err := os.WriteFile(readyFile, nil, 0o644); err != nil {
			slog.Error("can't create --ready-file", "error", err)
			return false
		}
	}
	slog.Info("ready")
	return true
}

func (s *supervisor) wake() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// lead reports whether this supervisor owns the supervisor socket. If another one owned it but has died or is shutting
// down, as when an upgrade is rolled back, lead takes the socket back.
func (s *supervisor) lead() bool {
	if s.listener.HasPath() {
		return true
	}
	_, err := mounts.AskBriefly(s.state.SupervisorSocket(), mounts.Stays)
	relieves := errors.As(err, new(mounts.Refusal)) && s.leaving.Err() == nil
	if !relieves && !errors.Is(err, mounts.ErrNobody) {
		return false
	}
	listener, err := mounts.Listen(s.state.SupervisorSocket(), s.answer)
	if err != nil {
		slog.Error("can't take the socket back", "error", err)
		return false
	}
	s.listener.Close()
	s.listener = listener
	return true
}

// takeAll starts, in the background, to take over or recover each live mount that this supervisor does not serve yet.
// It returns true if it serves them all already.
func (s *supervisor) takeAll() bool {
	all, err := s.state.Mounts()
	hasAll := err == nil
	for _, m := range all {
		if _, err := m.Spec(); err != nil || !s.holder.Hold(m) {
			continue
		}
		now := s.progressOf(m)
		hasAll = hasAll && now.serving
		if now.running || time.Now().Before(now.retryAt) {
			continue
		}
		if unlock, err := m.TryLock(); err == nil {
			go func() {
				defer unlock()
				s.keep(m)
			}()
		}
	}
	return hasAll
}

func (s *supervisor) answer(verb, id string) (mounts.Descriptors, error) {
	switch verb {
	case mounts.Start:
		return nil, s.start(s.state.Mount(id))
	case mounts.Stays:
		return nil, s.leaving.Err()
	}
	return s.holder.Answer(verb, id)
}

func (s *supervisor) start(m mounts.Mount) error {
	unlock, err := m.TryLock()
	for errors.Is(err, syscall.EAGAIN) {
		time.Sleep(lockRetry)
		unlock, err = m.TryLock()
	}
	if err != nil {
		return err
	}
	defer unlock()
	if table, err := mounts.ReadTable(); err != nil || table.Has(m) {
		return err
	}
	return s.keep(m)
}

// keep starts a keeper (the mount's parent process), and waits until it serves m. The caller must hold m's lock.
func (s *supervisor) keep(m mounts.Mount) error {
	own := s.reserve(m)
	if own == nil {
		return errors.New("the supervisor or the mount is just ending")
	}
	defer s.wake()
	process, err := startKeeper(s.program, s.cacheDir, m, s.holder)
	lives := s.holder.Hold(m)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if err != nil {
		slog.Error("a keeper could not start", "mount", m.ID(), "error", err)
		backoff := min(max(2*own.backoff, firstBackoff), longestBackoff)
		*own = progress{backoff: backoff, retryAt: time.Now().Add(backoff)}
		if !lives {
			delete(s.keepers, m)
		}
		return err
	}
	slog.Info("a keeper serves", "mount", m.ID(), "pid", process.Pid)
	own.serving = true
	go s.await(m, process)
	return nil
}

func (s *supervisor) await(m mounts.Mount, process *os.Process) {
	if how, err := process.Wait(); err == nil && how.Success() {
		slog.Info("a keeper has handed over or unmounted", "mount", m.ID())
	} else {
		slog.Error("a keeper has failed", "mount", m.ID(), "how", how.String())
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	delete(s.keepers, m)
	s.wake()
}

// reserve records that a keeper process runs for m. It returns nil if one already does, or the supervisor has ended.
func (s *supervisor) reserve(m mounts.Mount) *progress {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.keepers[m] == nil {
		s.keepers[m] = &progress{}
	}
	if s.ended || s.keepers[m].running {
		return nil
	}
	s.keepers[m].running = true
	return s.keepers[m]
}

func (s *supervisor) progressOf(m mounts.Mount) progress {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if known := s.keepers[m]; known != nil {
		return *known
	}
	return progress{}
}

func (s *supervisor) endIfIdle() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for _, one := range s.keepers {
		if one.running {
			return false
		}
	}
	s.ended = true
	return true
}
