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
	scanPage = 200 // keys per batch; a change of lifecycle rules may wait for one batch of deletions
)

// Swept counts the objects, bytes and uploads that this gateway's periodic Sweep has removed, and the sweeps of a
// bucket that failed. Uploads also counts those that DeleteBucket has aborted.
var Swept struct{ Objects, Bytes, Uploads, Failures atomic.Int64 }

var errSpared = errors.New("the object or its rule has changed")

// scan records the lifecycle rules and the day of a bucket's last complete scan. Expiry times fall on midnight, so the
// bucket is not scanned again until one of the two changes.
type scan struct {
	rules string
	day   int64
}

// expire deletes the bucket's objects that have expired under its lifecycle rules. It continues after an error, and
// returns the first one.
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

// prefixes returns the key prefixes of the rules that expire objects. It omits those that a shorter prefix covers, so
// that no key is scanned twice.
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

// expireObject deletes an object that a lifecycle scan found expired. Under the key's lock it checks the rules again,
// and that the file is still the one that the scan saw.
func (s *Store) expireObject(bucket, name string, seen fs.FileInfo, now time.Time) error {
	var rule string
	var size int64
	err := s.removeIf(name, func(o *object) error {
		rules, err := s.rulesOf(bucket)
		if err != nil {
			return err
		}
		due := rules.expiry(name, o, &arrivals{})
		info, err := os.Lstat(name) // checked last, since writers through a mount don't take the key's lock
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

// isUnchanged reports whether two stats show the same, unmodified file. For a directory it compares only the inode,
// since expiring the objects in it changes its times.
func isUnchanged(seen, now fs.FileInfo) bool {
	return files.VersionOf(seen) == files.VersionOf(now) || seen.IsDir() && os.SameFile(seen, now)
}
