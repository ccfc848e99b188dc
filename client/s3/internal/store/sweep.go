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

// Sweep removes expired objects, abandoned uploads, and temporary files left by killed gateways. Several gateways may
// sweep at once, but calls on one Store must not overlap.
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
			// The backup may be outdated, by a rename, a copy over the bucket or an older gateway.
			backUpSettings(bucket)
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

// markIfOld marks a bucket as used once it is a day old, even if no request has named it. Backed-up settings, such as a
// policy from a tar archive, are applied only to unused buckets. It waits a day because the archive may still be being
// extracted.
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

// whyAbort returns the reason to abort a multipart upload, or "" to keep it. A matching lifecycle rule replaces the
// default limit, maxIdle, so it can also keep an upload longer.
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

// sweepUploads aborts the bucket's uploads for which reasonFor returns a reason, and deletes their files and those of
// uploads that have already ended.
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

// hasEnded reports whether the upload was completed or aborted, but has files left. An empty directory does not count,
// since its upload may be just being created.
func (u upload) hasEnded() bool {
	entries, _ := os.ReadDir(string(u))
	_, err := os.Lstat(u.whole())
	return len(entries) > 0 && files.IsMissing(err)
}

// discardSoon deletes the files of an ended upload, and waits at most a second for that. Errors are ignored, since the
// periodic Sweep tries again.
func (u upload) discardSoon() { waitAtMost(time.Second, func() { u.discard() }) }

// discard removes an upload that has ended.
func (u upload) discard() error {
	names, err := u.namesWith("")
	return unlessMissing(cmp.Or(err, discardFiles(names), files.Rmdir(string(u))))
}

// discardFiles truncates and unlinks the files. Truncating keeps their data out of the trash; bypassing the trash would
// need a key with management rights.
func discardFiles(names []string) error {
	if err := files.SyncMetadata(); err != nil { // so that a power cut can't bring emptied files back into use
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
