package store

import (
	"cmp"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/google/uuid"

	"shoal-s3/internal/files"
)

const maxIdle = 7 * 24 * time.Hour

// Sweep removes what lifecycle rules have made due, abandoned uploads, and what killed gateways have left. Several
// gateways may do so at once, but one Store only once at a time.
func (s *Store) Sweep() error {
	now, err := agreedNow()
	if err != nil {
		Swept.Failures.Add(1)
		return err
	}
	buckets, err := os.ReadDir(".")
	seen := map[uint64]time.Time{}
	for _, entry := range buckets {
		bucket := entry.Name()
		if checkBucket(bucket) != nil {
			continue
		}
		if restoreSettings(bucket) == nil {
			s.markIfOld(bucket, now, seen)
			backUpSettings(bucket) // after a rename, a copy onto it, or an older gateway's change
		}
		failure := sweepUploads(bucket, func(u upload) string { return s.whyAbort(bucket, u, now) })
		if failure = errors.Join(failure, unlessMissing(s.expire(bucket, now))); failure != nil {
			Swept.Failures.Add(1)
			err = errors.Join(err, failure)
		}
	}
	s.seen = seen
	stranded, _ := os.ReadDir(transitDir)
	for _, entry := range stranded {
		if name := transitDir + "/" + entry.Name(); isIdle(name, now) {
			files.Unlink(name)
		}
	}
	return err
}

// markIfOld makes a directory count as used after a day, though no request has named it. Until then it may be an archive
// that is still being extracted.
func (s *Store) markIfOld(bucket string, now time.Time, seen map[uint64]time.Time) {
	info, err := os.Lstat(bucket)
	if err != nil {
		return
	}
	inode := files.Stat(info).Ino
	seen[inode] = cmp.Or(s.seen[inode], changed(info))
	if acl, _ := s.settings.read(bucket, "acl"); len(acl) == 0 && now.Sub(seen[inode]) > s.day {
		markUsed(bucket)
	}
}

func isIdle(name string, now time.Time) bool {
	info, err := os.Lstat(name)
	return err == nil && now.Sub(info.ModTime()) > maxIdle
}

// whyAbort is empty for an upload that stays. A rule takes the place of maxIdle, so it can also keep an upload longer.
func (s *Store) whyAbort(bucket string, u upload, now time.Time) string {
	rules, err := s.rulesOf(bucket)
	r, unread := u.record()
	if err != nil || unlessMissing(unread) != nil {
		return ""
	}
	switch due := rules.Abort(r.key, u.began()); {
	case unread == nil && due.HasCome(now):
		return fmt.Sprintf("the lifecycle rule %q applies to its key %q", due.Rule.ID, r.key)
	case (due.Rule == nil || unread != nil) && isIdle(string(u), now):
		return fmt.Sprintf("it has got no part of %q for seven days", r.key)
	}
	return ""
}

// sweepUploads removes the uploads for which there is a reason, and the parts of those that have ended.
func sweepUploads(bucket string, reasonFor func(upload) string) error {
	entries, err := os.ReadDir(uploadsDir(bucket))
	err = unlessMissing(err)
	for _, entry := range entries {
		if uuid.Validate(entry.Name()) != nil {
			continue
		}
		u := upload(uploadsDir(bucket) + "/" + entry.Name())
		reason := reasonFor(u)
		if reason == "" && !u.hasEnded() {
			continue
		}
		failure := u.abort()
		if failure == nil {
			log.Printf("aborted the upload %s in the bucket %s: %s", entry.Name(), bucket, reason)
			Swept.Uploads.Add(1)
		}
		if unlessMissing(failure) == nil {
			failure = u.discard()
		}
		err = errors.Join(err, failure)
	}
	return err
}

// An empty directory may be that of an upload that is just being created.
func (u upload) hasEnded() bool {
	entries, _ := os.ReadDir(string(u))
	_, err := os.Lstat(u.whole())
	return len(entries) > 0 && files.IsMissing(err)
}

// discardSoon leaves what fails to Sweep.
func (u upload) discardSoon() { waitAtMost(time.Second, func() { u.discard() }) }

// discard removes an upload that has ended.
func (u upload) discard() error {
	names, err := u.namesWith("")
	return unlessMissing(cmp.Or(err, discardFiles(names), files.Rmdir(string(u))))
}

// discardFiles empties them first, so that the trash keeps no data. Exempting them from it would take a key that manages.
func discardFiles(names []string) error {
	if err := files.SyncMetadata(); err != nil { // no power cut may bring them back into use
		return err
	}
	return inParallel(len(names), func(i int) error {
		if info, err := os.Lstat(names[i]); err == nil && files.Stat(info).Nlink == 1 {
			os.Truncate(names[i], 0)
		}
		return unlessMissing(files.Unlink(names[i]))
	})
}

func unlessMissing(err error) error {
	if files.IsMissing(err) {
		return nil
	}
	return err
}
