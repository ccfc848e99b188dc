package store

import (
	"strings"
	"sync"
)

const (
	maxPagesAhead = 16  // of all listings together
	minPageAhead  = 100 // keys; smaller pages are mostly probes, after which nobody asks for more
	maxDirsAhead  = 64
)

// pagesAhead looks up the next pages of listings while their clients are busy with the last. That only fills caches,
// which a page checks when it is asked for, so no answer depends on it. Safe for concurrent use.
type pagesAhead struct {
	mutex   sync.Mutex
	running map[pageID]chan struct{}
}

type pageID struct{ bucket, prefix, after string }

// start takes a query whose strings outlive the request.
func (p *pagesAhead) start(q query, look func()) {
	id := pageID{q.bucket, q.prefix, q.after}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if q.limit < minPageAhead || len(p.running) >= maxPagesAhead || p.running[id] != nil {
		return
	}
	if p.running == nil {
		p.running = map[pageID]chan struct{}{}
	}
	done := make(chan struct{})
	p.running[id] = done
	go func() {
		defer close(done)
		look()
		p.mutex.Lock()
		defer p.mutex.Unlock()
		delete(p.running, id)
	}()
}

// await keeps a request from doing the same work beside it.
func (p *pagesAhead) await(q query) {
	p.mutex.Lock()
	done := p.running[pageID{q.bucket, q.prefix, q.after}]
	p.mutex.Unlock()
	if done != nil {
		<-done
	}
}

// readAhead reads subdirectories of dir in parallel, and returns how many of the names it has covered. The walk has found
// so many entries in so many of their siblings, which tells how many more the page will need.
func (w *walk) readAhead(dir string, names []string, siblings, found int) (covered int) {
	wanted := min(maxDirsAhead, 2*siblings, (w.limit-len(w.found))*siblings/max(1, found))
	var dirs []string
	for ; covered < min(len(names), w.limit) && len(dirs) < wanted && strings.HasPrefix(dir+names[covered], w.prefix); covered++ {
		if isDirKey(names[covered]) {
			dirs = append(dirs, w.bucket+"/"+dir+names[covered])
		}
	}
	inParallel(len(dirs), func(i int) error {
		w.store.statListed(dirs[i])
		w.store.namesIn(dirs[i], w.began)
		return nil
	})
	return covered
}
