package store

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/google/uuid"

	"shoal-s3/internal/files"
)

const maxIdle = 7 * 24 * time.Hour

// Sweep removes abandoned uploads, and what killed gateways have left. Several gateways may do so at once.
func Sweep() error {
	isIdle := func(entry fs.DirEntry) bool {
		info, err := entry.Info()
		return err == nil && time.Since(info.ModTime()) > maxIdle
	}
	buckets, err := os.ReadDir(".")
	for _, bucket := range buckets {
		if checkBucket(bucket.Name()) == nil {
			err = errors.Join(err, sweepUploads(bucket.Name(), isIdle))
		}
	}
	stranded, _ := os.ReadDir(transitDir)
	for _, entry := range stranded {
		if isIdle(entry) {
			files.Unlink(transitDir + "/" + entry.Name())
		}
	}
	return err
}

// sweepUploads removes the uploads that are due, and the parts of those that have ended.
func sweepUploads(bucket string, isDue func(fs.DirEntry) bool) error {
	entries, err := os.ReadDir(uploadsDir(bucket))
	err = unlessMissing(err)
	for _, entry := range entries {
		u := upload(uploadsDir(bucket) + "/" + entry.Name())
		if uuid.Validate(entry.Name()) != nil || !isDue(entry) && !u.hasEnded() {
			continue
		}
		failure := unlessMissing(u.abort())
		if failure == nil {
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
	entries, err := os.ReadDir(string(u))
	var names []string
	for _, entry := range entries {
		names = append(names, string(u)+"/"+entry.Name())
	}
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
