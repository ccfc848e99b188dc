package store

import (
	"strings"
	"sync"
)

const (
	maxPagesAhead = 16  // concurrent page prefetches, over all listings
	minPageAhead  = 100 // keys; smaller pages are mostly existence checks, so their next page is not prefetched
	maxDirsAhead  = 64
)

// pagesAhead prefetches the next page of a listing while the client processes the previous one. That only fills the
// caches of names and metadata, so its errors are ignored. Safe for concurrent use.
type pagesAhead struct {
	mutex   sync.Mutex
	running map[pageID]chan struct{}
}

type pageID struct{ bucket, prefix, after string }

// start runs look in the background to prefetch the page q, unless the page is small, is already being fetched, or too
// many prefetches run. The strings in q must outlive the request.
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

// await waits for a running prefetch of the page q, so that the request does not repeat its work.
func (p *pagesAhead) await(q query) {
	p.mutex.Lock()
	done := p.running[pageID{q.bucket, q.prefix, q.after}]
	p.mutex.Unlock()
	if done != nil {
		<-done
	}
}

// readAhead prefetches subdirectories of dir in parallel, and returns how many of names it has covered. So far,
// `siblings` subdirectories have yielded `found` entries, and that ratio estimates how many more the page needs.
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
