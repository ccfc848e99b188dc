package store

import (
	"path"
	"sort"
	"strings"
	"time"

	"shoal-s3/internal/files"
)

// query asks for one page of a listing.
type query struct {
	bucket, prefix, delimiter string
	after                     string
	limit                     int
	began                     time.Duration // this process's uptime at the listing's first page
	// If set, receives errors from unreadable directories, and the walk continues.
	skip func(error)
}

// entry is a key or a common prefix.
type entry struct {
	key      string
	isPrefix bool
}

// walk collects the entries of one listing page in key order, plus one extra entry if more follow.
type walk struct {
	query
	store *Store
	from  string // keys that sort before this need not be visited
	found []entry
}

// Appending justAfter to a key gives the next possible key. Appending afterAllBelow gives an upper bound for all keys
// with that prefix, since UTF-8 never contains 0xff.
const justAfter, afterAllBelow = "\x00", "\xff"

func (s *Store) find(q query) ([]entry, error) {
	dir, _ := path.Split(q.prefix)
	if _, err := pathOf(q.bucket, dir); q.limit == 0 || dir != "" && err != nil {
		return nil, nil
	}
	w := walk{query: q, store: s, from: max(q.prefix, q.after+justAfter)}
	err := w.visit(dir)
	return w.found, err
}

// visit adds the entries in and below a directory to the page. dir is the directory's key, or "" for the bucket itself.
func (w *walk) visit(dir string) error {
	if dir >= w.from {
		if _, err := w.store.statListed(w.bucket + "/" + dir); err == nil {
			w.add(dir)
		} else if err != errNoSuchKey {
			return err
		}
	}
	names, err := w.store.namesIn(w.bucket+"/"+dir, w.began)
	if err != nil && !files.IsMissing(err) {
		return err // skipping the directory would make a mirroring client think its files were deleted
	}
	// unread: names at the end of the list that are not prefetched yet.
	visited, before, unread := 0, len(w.found), len(names)
	for ; len(w.found) <= w.limit; names = names[1:] {
		if len(names) > 0 && w.isDone(dir+names[0]) {
			names = names[sort.Search(len(names), func(i int) bool { return !w.isDone(dir + names[i]) }):]
		}
		if len(names) == 0 || !strings.HasPrefix(dir+names[0], w.prefix) {
			break
		}
		switch key := dir + names[0]; {
		case len(key) > maxKeyBytes:
		case !isDirKey(key) || w.delimiter == "/":
			w.add(key)
		default:
			if len(names) <= unread && w.delimiter == "" {
				unread = len(names) - w.readAhead(dir, names, visited, len(w.found)-before)
			}
			visited++
			if err := w.visit(key); err != nil && w.skip != nil {
				w.skip(err)
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *walk) isDone(key string) bool {
	if isDirKey(key) {
		return key+afterAllBelow <= w.from
	}
	return key < w.from
}

func (w *walk) add(key string) {
	next := w.rollUp(key)
	if next.isPrefix {
		w.from = next.key + afterAllBelow
	}
	if next.key > w.after {
		w.found = append(w.found, next)
	}
}

// rollUp returns the listing's entry for key: its common prefix up to the delimiter, or else the key itself. The key
// must begin with q.prefix.
func (q query) rollUp(key string) entry {
	if before, _, found := strings.Cut(key[len(q.prefix):], q.delimiter); found && q.delimiter != "" {
		return entry{q.prefix + before + q.delimiter, true}
	}
	return entry{key, false}
}
