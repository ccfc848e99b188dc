package store

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// partFile writes an arriving part of a multipart upload to its file. If the quota is exceeded, it frees the upload's
// duplicate data and retries, so that the gateway's own copies don't cause the failure.
type partFile struct {
	file    *os.File
	upload  upload
	number  int32
	length  int64
	refusal error // the quota error; once it is set, Write only counts the bytes
}

func (f *partFile) Write(data []byte) (int, error) {
	if f.length += int64(len(data)); f.refusal != nil {
		return len(data), nil
	}
	written, err := f.file.Write(data)
	if f.madeRoom(err) {
		_, err = f.file.Write(data[written:])
	}
	// The quota is full, but this may be a retry of a part that is already stored, which needs no space. So discard the
	// bytes, and let the caller compare their hash with the stored part's.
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

// ReadFrom forwards to os.File.ReadFrom, so that a copy from another file can be done by the chunkservers.
func (f *partFile) ReadFrom(from io.Reader) (int64, error) {
	copied, err := f.file.ReadFrom(from)
	if f.madeRoom(err) {
		var more int64
		more, err = f.file.ReadFrom(from)
		copied += more
	}
	return copied, err
}

// madeRoom tries to free space if after is a quota error, and reports whether to retry. It waits for the upload's lock,
// and then frees the parts that were already copied into the assembled object.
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

// isPresent reports whether the upload already has this part, with the same length, ETag and checksum as the bytes just
// received.
func (f *partFile) isPresent(counted content) bool {
	p, err := f.upload.statPart(f.number)
	return err == nil && p.intact && p.size == f.length && p.etag == counted.etag && p.checksum == counted.checksum
}
