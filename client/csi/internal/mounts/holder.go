package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Descriptors are the file descriptors that a keeper (a mount's main process) needs to recover the mount; the first is
// /dev/fuse. They are plain ints, because an os.File may poll them or change their flags, which the keeper shares.
type Descriptors []int

func (d Descriptors) Close() {
	for _, fd := range d {
		unix.Close(fd)
	}
}

// ended reports whether the kernel has closed the FUSE connection.
func (d Descriptors) ended() bool {
	device := []unix.PollFd{{Fd: int32(d[0])}}
	_, err := unix.Poll(device, 0)
	return err == nil && device[0].Revents&unix.POLLERR != 0
}

// Holder keeps copies of the mounts' descriptors, so that a mount survives the death of its keeper, the process that
// runs it. The node plugin and the supervisor each have a Holder, so either may restart. It is safe for concurrent use.
type Holder struct {
	state State
	peer  string // the socket of the other process's Holder

	mutex sync.Mutex
	held  map[Mount]Descriptors
}

// NewHolder fetches the descriptors of all mounts, and then updates them every second until the process ends.
func NewHolder(state State, peer string) *Holder {
	h := &Holder{state: state, peer: peer, held: map[Mount]Descriptors{}}
	orphaned := map[Mount]time.Time{}
	h.tend(orphaned)
	go func() {
		for range time.Tick(time.Second) {
			h.tend(orphaned)
		}
	}()
	return h
}

// Hold fetches a mount's descriptors unless it has them, and reports whether it now has those of a live FUSE
// connection. After false, the mount may still be alive.
func (h *Holder) Hold(m Mount) bool {
	if h.keep(m, nil) {
		return true
	}
	fetched, err := AskBriefly(m.Socket(), Hold)
	if err != nil {
		fetched, _ = AskBriefly(h.peer, Hold, m.ID())
	}
	return h.keep(m, fetched)
}

// keep stores the descriptors of m: those already held if their FUSE connection is alive, else the fetched ones if
// theirs is. It closes the rest, and reports whether it holds any.
func (h *Holder) keep(m Mount, fetched Descriptors) bool {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	present := h.held[m]
	delete(h.held, m)
	for _, one := range []Descriptors{present, fetched} {
		if h.held[m] == nil && len(one) > 0 && !one.ended() {
			h.held[m] = one
		} else {
			one.Close()
		}
	}
	return h.held[m] != nil
}

// AwaitsKeeper reports whether the mount's process is gone, and only the held descriptors keep the mount alive. They
// may hold acknowledged writes that a new process must still send.
func (h *Holder) AwaitsKeeper(m Mount) bool { return h.keep(m, nil) && !hasKeeper(m) }

// Copies returns duplicates of the descriptors held for m, if any. The caller must close them.
func (h *Holder) Copies(m Mount) (Descriptors, error) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	var copies Descriptors
	for _, fd := range h.held[m] {
		copied, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			copies.Close()
			return nil, os.NewSyscallError("dup", err)
		}
		copies = append(copies, copied)
	}
	return copies, nil
}

// Answer is the Handler that serves the other process's requests for descriptors.
func (h *Holder) Answer(verb, id string) (Descriptors, error) {
	if verb != Hold {
		return nil, fmt.Errorf("this version of shoal-csi does not know the request %q", verb)
	}
	return h.Copies(h.state.Mount(id))
}

// tend fetches the descriptors of new mounts, closes those of removed ones, and aborts mounts that have had no process
// for longer than their timeout.
func (h *Holder) tend(orphaned map[Mount]time.Time) {
	h.dropRemoved()
	all, err := h.state.Mounts()
	if err != nil {
		slog.Warn("can't list the mounts", "error", err)
		return
	}
	maps.DeleteFunc(orphaned, func(m Mount, _ time.Time) bool { return !slices.Contains(all, m) })
	for _, m := range all {
		h.Hold(m)
		if hasKeeper(m) {
			delete(orphaned, m)
		} else if since, known := orphaned[m]; !known {
			orphaned[m] = time.Now()
		} else if spec, _ := m.Spec(); time.Since(since) > spec.Timeout() {
			go giveUp(m) // unmounting waits for the mount's loop device until this loop has closed the descriptors
		}
	}
}

func (h *Holder) dropRemoved() {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	for m, descriptors := range h.held {
		if _, err := os.Lstat(string(m)); errors.Is(err, fs.ErrNotExist) {
			descriptors.Close()
			delete(h.held, m)
		}
	}
}

func hasKeeper(m Mount) bool {
	connection, err := dial(m.Socket())
	if err == nil {
		connection.Close()
	}
	return !errors.Is(err, ErrNobody)
}

// giveUp force-unmounts a mount that has no process, which aborts its FUSE connection whoever holds the descriptors.
// Otherwise the mount's users would hang forever.
func giveUp(m Mount) {
	unlock, err := m.TryLock()
	if err != nil {
		return
	}
	defer unlock()
	if !hasKeeper(m) && unix.Unmount(m.Point(), unix.MNT_FORCE|unix.MNT_DETACH) == nil {
		slog.Error("gave up a mount that had no keeper: check the supervisor, and restart the pods that used it", "mount", m.ID())
	}
}
