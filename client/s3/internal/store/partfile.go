package store

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// partFile receives a part. The upload's own copies must not make it exceed the quota.
type partFile struct {
	file    *os.File
	upload  upload
	number  int32
	length  int64
	refusal error // of the quota, after which the bytes are only counted
}

func (f *partFile) Write(data []byte) (int, error) {
	if f.length += int64(len(data)); f.refusal != nil {
		return len(data), nil
	}
	written, err := f.file.Write(data)
	if f.madeRoom(err) {
		_, err = f.file.Write(data[written:])
	}
	// A client that has missed an answer sends the same bytes again, and those need no room.
	if errors.Is(err, unix.EDQUOT) {
		if present, missing := f.upload.statPart(f.number); missing == nil && present.size >= f.length {
			f.refusal = err
			return len(data), f.file.Truncate(0)
		}
	}
	if err != nil {
		return 0, err
	}
	return len(data), nil
}

// ReadFrom leaves a copy to the chunkservers.
func (f *partFile) ReadFrom(from io.Reader) (int64, error) {
	copied, err := f.file.ReadFrom(from)
	if f.madeRoom(err) {
		var more int64
		more, err = f.file.ReadFrom(from)
		copied += more
	}
	return copied, err
}

// madeRoom waits until no part is being joined, and frees the parts that were.
func (f *partFile) madeRoom(after error) bool {
	if !errors.Is(after, unix.EDQUOT) {
		return false
	}
	j, err := f.upload.openJoiner()
	if err != nil {
		return false
	}
	defer j.close()
	return len(j.joints) == 0 || j.startMoving() == nil
}

// isPresent tells whether the upload has a part with the bytes that were counted.
func (f *partFile) isPresent(counted content) bool {
	p, err := f.upload.statPart(f.number)
	return err == nil && p.intact && p.size == f.length && p.etag == counted.etag && p.checksum == counted.checksum
}
