package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"shoal-s3/internal/files"
)

const (
	scanLock = locksDir + "/scan"
	scanPage = 200 // keys; a change of rules may wait for so many deletions
)

// Swept counts what this gateway's sweeps have removed, and how often one has failed for a bucket.
var Swept struct{ Objects, Bytes, Uploads, Failures atomic.Int64 }

var errSpared = errors.New("the object or its rule has changed")

// scan is what a complete scan of a bucket went by. Objects become due only at midnight, so one a day is enough.
type scan struct {
	rules string
	day   int64
}

// expire goes on after a failure, and returns the first.
func (s *Store) expire(bucket string, now time.Time) (failure error) {
	rules, err := s.rulesOf(bucket)
	prefixes, this := rules.prefixes(), scan{string(rules.stored), now.Unix() / int64(s.day/time.Second)}
	if err != nil || len(prefixes) == 0 {
		delete(s.scans, bucket)
		return err
	} else if s.scans[bucket] == this {
		return nil
	}
	lock, err := files.OpenLocked(scanLock, 0)
	if err != nil {
		return err
	}
	defer lock.Close()
	for _, prefix := range prefixes {
		q := query{bucket: bucket, prefix: prefix, limit: scanPage, began: uptime()}
		q.skip = func(err error) { failure = cmp.Or(failure, err) }
		for more := true; more; {
			entries, err := s.find(q)
			if more = len(entries) > q.limit; more {
				q.after = entries[len(entries)-1].key
			}
			if err := cmp.Or(err, s.expirePage(bucket, entries, now)); err != nil {
				q.skip(err)
			}
		}
	}
	if failure == nil {
		s.scans[bucket] = this
	}
	return failure
}

// prefixes cover each key that can expire once.
func (r bucketRules) prefixes() (apart []string) {
	var all []string
	for _, rule := range r.Enabled {
		if rule.Expires() {
			all = append(all, rule.Prefix)
		}
	}
	slices.Sort(all)
	for _, prefix := range all {
		if len(apart) == 0 || !strings.HasPrefix(prefix, apart[len(apart)-1]) {
			apart = append(apart, prefix)
		}
	}
	return apart
}

func (s *Store) expirePage(bucket string, entries []entry, now time.Time) error {
	rules, err := s.rulesOf(bucket)
	if err != nil {
		return err
	}
	objects, failure := describe(bucket, entries, statObject)
	dirs, due := &arrivals{notes: true}, map[string]fs.FileInfo{}
	for i, o := range objects {
		if name := bucket + "/" + entries[i].key; o != nil && rules.expiry(name, o, dirs).HasCome(now) {
			due[name] = o.info
		}
	}
	if len(due) == 0 {
		return failure
	}
	names := slices.Sorted(maps.Keys(due))
	failures := make([]error, len(names))
	err = withRules(func() error {
		return inParallel(len(names), func(i int) error {
			failures[i] = s.expireObject(bucket, names[i], due[names[i]], now)
			return nil
		})
	})
	for i, name := range names {
		if i == len(names)-1 || path.Dir(name) != path.Dir(names[i+1]) {
			s.prune(path.Dir(name))
		}
	}
	return cmp.Or(failure, err, cmp.Or(failures...))
}

// expireObject decides again under the key's lock, and only for the very file that the scan has seen.
func (s *Store) expireObject(bucket, name string, seen fs.FileInfo, now time.Time) error {
	var rule string
	var size int64
	err := s.removeIf(name, func(o *object) error {
		rules, err := s.rulesOf(bucket)
		if err != nil {
			return err
		}
		due := rules.expiry(name, o, &arrivals{})
		info, err := os.Lstat(name) // last, since mounts take no lock
		if err != nil || !due.HasCome(now) || !isUnchanged(seen, info) {
			return cmp.Or(err, errSpared)
		}
		rule, size = due.Rule.ID, o.size()
		return nil
	})
	if err == errSpared || err == errNoSuchKey || files.IsMissing(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("cannot expire %q: %w", name, err)
	}
	log.Printf("expired %q (%d bytes) by the lifecycle rule %q", name, size, rule)
	Swept.Objects.Add(1)
	Swept.Bytes.Add(size)
	return nil
}

// A directory's times change with the objects that expire in it.
func isUnchanged(seen, now fs.FileInfo) bool {
	return files.VersionOf(seen) == files.VersionOf(now) || seen.IsDir() && os.SameFile(seen, now)
}
