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
	began                     time.Duration // the uptime at the listing's first page
	skip                      func(error)   // if set, it is told of directories that can't be read, and the walk goes on
}

// entry is a key or a common prefix.
type entry struct {
	key      string
	isPrefix bool
}

// walk finds the entries of a page in order, and one more if there is one.
type walk struct {
	query
	store *Store
	from  string // keys before this are done
	found []entry
}

// Appended to a key, these give the next possible key, and a bound for all keys that begin with it: UTF-8 has no 0xff.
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

// visit takes the key of a directory, or "" for the bucket.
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
		return err // leaving it out would tell a mirroring client that its files were deleted
	}
	visited, before, unread := 0, len(w.found), len(names) // so many names at the end were not read ahead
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

// rollUp takes a key that has the prefix.
func (q query) rollUp(key string) entry {
	if before, _, found := strings.Cut(key[len(q.prefix):], q.delimiter); found && q.delimiter != "" {
		return entry{q.prefix + before + q.delimiter, true}
	}
	return entry{key, false}
}
