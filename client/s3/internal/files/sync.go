package files

import (
	"os"
	"sync"
	"sync/atomic"
)

var (
	root          = sync.OnceValues(func() (*os.File, error) { return os.Open(".") })
	metadataSyncs rounds
)

// FailedSyncs counts the errors of SyncMetadata. A mount reports lost changes to only one fsync, perhaps another
// request's. So before a request reports success, it must also check that this count has not risen since it began. An
// error is counted before any later sync returns.
var FailedSyncs atomic.Int64

// SyncMetadata makes all earlier changes of names and attributes durable. The metaserver has one log, so an fsync of
// any directory does that. The kernel serializes the fsyncs of one directory, so waiting callers share the next fsync.
func SyncMetadata() error {
	dir, err := root()
	if err != nil {
		return err
	}
	return metadataSyncs.join(func() error {
		err := dir.Sync()
		if err != nil {
			FailedSyncs.Add(1)
		}
		return err
	})
}

// rounds batches calls: one call runs at a time, and its result goes to all callers that joined before it began.
type rounds struct {
	running, mutex sync.Mutex
	next           func() error // under mutex
}

func (r *rounds) join(do func() error) error {
	r.mutex.Lock()
	if r.next == nil {
		r.next = sync.OnceValue(func() error {
			r.running.Lock()
			defer r.running.Unlock()
			r.mutex.Lock()
			r.next = nil
			r.mutex.Unlock()
			return do()
		})
	}
	round := r.next
	r.mutex.Unlock()
	return round()
}
