package store

import (
	"cmp"
	"crypto/md5"
	"io"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

type buffer [512 << 10]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// source is the incoming data of a new object or part, with its expected length and checksum.
type source struct {
	body     io.Reader
	length   int64
	atMost   bool     // length is only an upper bound, as for a browser's form upload
	checksum checksum // the algorithm to use, and the value to expect, if any
	trailer  middlewares.ChecksumReader
}

// sourceOf returns the source for a request's body. The expected checksum comes from the body's trailer if it has one,
// or else from the fields of message.
func sourceOf(message any, body io.Reader, length *int64, algorithm types.ChecksumAlgorithm) source {
	s := source{body: body, length: aws.ToInt64(length), checksum: checksumIn(message)}
	s.checksum.algorithm = cmp.Or(s.checksum.algorithm, algorithm)
	if trailer, ok := body.(middlewares.ChecksumReader); ok && trailer.Algorithm() != "" {
		s.trailer, s.checksum.algorithm = trailer, types.ChecksumAlgorithm(strings.ToUpper(trailer.Algorithm()))
	}
	return s
}

// copyTo writes the body to file, and returns its ETag and checksum. It reads to EOF, because only there do versitygw's
// readers report a wrong signature or checksum.
func (s source) copyTo(file io.Writer) (content, error) {
	body, sum := s.body, func() string { return "" }
	if s.trailer != nil {
		sum = s.trailer.Checksum
	} else if s.checksum.algorithm != "" {
		checked, err := utils.NewHashReader(body, s.checksum.value, s.checksum.hashType())
		if err != nil {
			return content{}, err
		}
		body, sum = checked, checked.Sum
	}
	hash := md5.New()
	length, err := copyHashing(file, hash, io.LimitReader(body, s.length+1))
	if err != nil {
		return content{}, err
	}
	if length > s.length || length < s.length && !s.atMost { // a lost connection looks like the end of the body
		return content{}, s3err.GetAPIError(s3err.ErrIncompleteBody)
	}
	received := content{etag: backend.GenerateEtag(hash)}
	if value := sum(); value != "" {
		received.checksum = checksum{s.checksum.algorithm, types.ChecksumTypeFullObject, value}
	}
	return received, nil
}

// copyHashing copies body to both file and hash. It writes full buffers, since each write is a FUSE request. Hashing is
// the slowest step, so it runs concurrently with reading and writing.
func copyHashing(file, hash io.Writer, body io.Reader) (length int64, err error) {
	var hashing sync.WaitGroup
	spaces := [2]*buffer{buffers.Get().(*buffer), buffers.Get().(*buffer)}
	defer buffers.Put(spaces[0])
	defer buffers.Put(spaces[1])
	defer hashing.Wait()
	for turn := 0; err == nil; turn ^= 1 {
		var data []byte
		if data, err = fill(spaces[turn][:], body); err != nil && err != io.EOF {
			return 0, err
		}
		hashing.Wait()
		hashing.Go(func() { hash.Write(data) })
		if _, err := file.Write(data); err != nil {
			return 0, err
		}
		length += int64(len(data))
	}
	return length, nil
}

// fill reads until space is full or an error occurs. Unlike io.ReadFull, it keeps an error that comes with the last
// bytes.
func fill(space []byte, body io.Reader) (_ []byte, err error) {
	filled := 0
	for n := 0; filled < len(space) && err == nil; filled += n {
		n, err = body.Read(space[filled:])
	}
	return space[:filled], err
}
