package shoal

// #include <shoal/shoal.h>
import "C"

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"
	"sync"
	"syscall"
	"unsafe"
)

// The buffer size of WriteTo and ReadFrom. It is large because each read or write may cross the network.
const pieceSize = 1 << 20

// File is an open file or directory. Each write waits for the servers, so use io.Copy, or bufio with a large buffer.
type File struct {
	fs        *FS // supplies the calls' context, and keeps the connection from being finalized
	name      string
	flags     int
	directory *directory    // set if this is a directory
	file      *C.shoal_file // set otherwise
	mutex     sync.RWMutex  // read-locked while a call uses directory or file
	closed    bool
	place     sync.Mutex // guards offset; taken before mutex
	offset    int64      // atEnd means the end of the file, looked up when next needed
}

const atEnd = -1

func (f *File) writes() bool      { return f.flags&syscall.O_ACCMODE != os.O_RDONLY }
func (f *File) appends() bool     { return f.flags&os.O_APPEND != 0 }
func (f *File) isDirectory() bool { return f != nil && f.directory != nil }

// check returns an error if f is nil or closed.
func (f *File) check(op string) error {
	if f == nil {
		return fs.ErrInvalid
	}
	f.mutex.RLock()
	defer f.mutex.RUnlock()
	if f.closed {
		return pathError(op, f.name, fs.ErrClosed)
	}
	return nil
}

// checkWrite is like check, but also fails with the errno `number` if the file is open read-only.
func (f *File) checkWrite(op string, number syscall.Errno) error {
	err := f.check(op)
	if err == nil && !f.writes() {
		err = pathError(op, f.name, &Error{number, "the file is not open for writing"})
	}
	return err
}

func (f *File) on(op string, work func(*C.shoal_file) (bool, error)) error {
	if f == nil {
		return fs.ErrInvalid
	}
	f.mutex.RLock()
	defer f.mutex.RUnlock()
	if f.closed {
		return pathError(op, f.name, fs.ErrClosed)
	}
	if f.isDirectory() {
		return pathError(op, f.name, refused(syscall.EISDIR))
	}
	return pathError(op, f.name, call(f.fs.ctx, func() (bool, error) { return work(f.file) }))
}

// Name gives the name as it was opened.
func (f *File) Name() string { return f.name }

// Close waits for calls under way and flushes the file, unless the option "flush_on_close" is 0. The file is closed
// even if that fails.
func (f *File) Close() error {
	if f == nil {
		return fs.ErrInvalid
	}
	f.mutex.Lock()
	defer f.mutex.Unlock()
	if f.closed {
		return pathError("close", f.name, fs.ErrClosed)
	}
	f.closed = true
	runtime.SetFinalizer(f, nil)
	if f.isDirectory() {
		f.directory.close()
		return nil
	}
	return pathError("close", f.name, call(f.fs.ctx, func() (bool, error) {
		r, errno := C.shoal_close(f.file)
		return r < 0, errno
	}))
}

// Stat describes the file.
func (f *File) Stat() (fs.FileInfo, error) {
	if f.isDirectory() {
		return f.statDirectory()
	}
	var stat C.struct_shoal_stat
	err := f.on("stat", func(file *C.shoal_file) (bool, error) {
		r, errno := C.shoal_fstat(file, &stat)
		return r < 0, errno
	})
	if err != nil {
		return nil, err
	}
	return newInfo(base(f.name), &stat), nil
}

// pread passes &bytes[0] directly in the C call. cgo then checks only the slice for Go pointers; given a pointer
// variable, it would check the whole enclosing object.
func (f *File) pread(bytes []byte, offset int64) (int, error) {
	if len(bytes) == 0 {
		return 0, f.check("read")
	}
	var size C.ssize_t
	err := f.on("read", func(file *C.shoal_file) (bool, error) {
		var errno error
		size, errno = C.shoal_pread(file, unsafe.Pointer(&bytes[0]), C.size_t(len(bytes)), C.off_t(offset))
		return size < 0, errno
	})
	if err != nil {
		return 0, err
	}
	return int(size), nil
}

func (f *File) pwrite(bytes []byte, offset int64) (int, error) {
	if err := f.checkWrite("write", syscall.EBADF); err != nil || len(bytes) == 0 {
		return 0, err
	}
	err := f.on("write", func(file *C.shoal_file) (bool, error) {
		r, errno := C.shoal_pwrite(file, unsafe.Pointer(&bytes[0]), C.size_t(len(bytes)), C.off_t(offset))
		return r < 0, errno
	})
	if err != nil {
		return 0, err
	}
	return len(bytes), f.syncIfAsked()
}

// syncIfAsked syncs if the file was opened with O_DSYNC or O_SYNC, which includes the O_DSYNC bit.
func (f *File) syncIfAsked() error {
	if f.flags&syscall.O_DSYNC == 0 {
		return nil
	}
	return f.Sync()
}

// stored takes the result of a buffered write, and waits until the servers have the bytes. Go runs no library code at
// exit, so nothing else would send them.
func (f *File) stored(size int, err error) (int, error) {
	if size > 0 && f.fs.waits {
		if flushed := f.Flush(); err == nil {
			err = flushed
		}
	}
	return size, err
}

const errNegative = invalid("the offset is negative")

// ReadAt reads from an offset; fewer bytes, and io.EOF, only at the end of the file.
func (f *File) ReadAt(bytes []byte, offset int64) (int, error) {
	if f != nil && offset < 0 {
		return 0, pathError("read", f.name, errNegative)
	}
	size, err := f.pread(bytes, offset)
	if err == nil && size < len(bytes) {
		err = io.EOF
	}
	return size, err
}

// Read reads on from where the last Read, Write or Seek has ended.
func (f *File) Read(bytes []byte) (int, error) {
	if err := f.check("read"); err != nil {
		return 0, err
	}
	f.place.Lock()
	defer f.place.Unlock()
	offset, err := f.here()
	if err != nil {
		return 0, err
	}
	size, err := f.pread(bytes, offset)
	f.offset = offset + int64(size)
	if err == nil && size == 0 && len(bytes) > 0 {
		err = io.EOF
	}
	return size, err
}

// WriteTo writes the rest of the file to `to`; io.Copy uses it. If `to` is a File, its ReadFrom does the work.
func (f *File) WriteTo(to io.Writer) (int64, error) {
	return io.CopyBuffer(to, struct{ io.Reader }{f}, make([]byte, pieceSize))
}

// WriteAt writes to an offset.
func (f *File) WriteAt(bytes []byte, offset int64) (int, error) {
	switch {
	case f == nil:
		return 0, fs.ErrInvalid
	case f.appends():
		return 0, pathError("write", f.name, errors.New("it was opened with O_APPEND"))
	case offset < 0:
		return 0, pathError("write", f.name, errNegative)
	case len(bytes) == 0:
		return 0, f.check("write")
	}
	return f.stored(f.pwrite(bytes, offset))
}

// Append writes a record of up to 16 MiB at the end of the file, and returns its offset. It is atomic even if other
// clients append or machines fail: the record appears whole and once, or not at all. Each call waits for the servers.
func (f *File) Append(bytes []byte) (int64, error) {
	if err := f.checkWrite("append", syscall.EBADF); err != nil {
		return 0, err
	}
	var begin C.off_t
	err := f.on("append", func(file *C.shoal_file) (bool, error) {
		var errno error
		if len(bytes) == 0 {
			begin, errno = C.shoal_append(file, nil, 0)
		} else {
			begin, errno = C.shoal_append(file, unsafe.Pointer(&bytes[0]), C.size_t(len(bytes)))
		}
		return begin < 0, errno
	})
	if err != nil {
		return 0, err
	}
	return int64(begin), f.syncIfAsked()
}

// Write writes at the current offset. With O_APPEND it writes at the end, atomically for up to 16 MiB.
func (f *File) Write(bytes []byte) (int, error) { return f.stored(buffered{f}.Write(bytes)) }

// buffered writes like its File, but leaves the bytes in the library's buffer.
type buffered struct{ file *File }

func (b buffered) Write(bytes []byte) (int, error) {
	f := b.file
	if f == nil {
		return 0, fs.ErrInvalid
	}
	f.place.Lock()
	defer f.place.Unlock()
	if f.appends() {
		size, err := f.pwrite(bytes, 0)
		if size > 0 {
			f.offset = atEnd
		}
		return size, err
	}
	size, err := f.pwrite(bytes, f.offset)
	f.offset += int64(size)
	return size, err
}

// WriteString is like Write, but takes a string.
func (f *File) WriteString(text string) (int, error) { return f.Write([]byte(text)) }

// here returns the current offset. If that is atEnd, it first replaces it with the file's present size.
func (f *File) here() (int64, error) {
	if f.offset == atEnd {
		size, err := f.size()
		if err != nil {
			return 0, err
		}
		f.offset = size
	}
	return f.offset, nil
}

func (f *File) size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// ReadFrom writes all that `from` has, and waits for the servers only at the end; io.Copy uses it.
func (f *File) ReadFrom(from io.Reader) (int64, error) {
	size, err := io.CopyBuffer(buffered{f}, struct{ io.Reader }{from}, make([]byte, pieceSize))
	_, err = f.stored(int(min(size, 1)), err)
	return size, err
}

// The further values of `whence` that Linux has.
const (
	seekData = 3
	seekHole = 4
)

// Seek sets the offset for Read and Write. It also accepts SEEK_DATA and SEEK_HOLE. A directory can only be rewound.
func (f *File) Seek(offset int64, whence int) (int64, error) {
	if err := f.check("seek"); err != nil {
		return 0, err
	}
	if f.isDirectory() {
		if offset != 0 || whence != io.SeekStart {
			return 0, pathError("seek", f.name, refused(syscall.EISDIR))
		}
		return 0, f.rewind()
	}
	f.place.Lock()
	defer f.place.Unlock()
	var from int64
	var err error
	switch whence {
	case io.SeekStart:
	case io.SeekCurrent:
		from, err = f.here()
	case io.SeekEnd:
		from, err = f.size()
	case seekData, seekHole:
		offset, err = f.find(offset, whence)
	default:
		err = invalid("whence is none that lseek(2) knows")
	}
	offset += from
	if err == nil && offset < 0 {
		err = errNegative
	}
	if err != nil {
		return 0, pathError("seek", f.name, err)
	}
	f.offset = offset
	return offset, nil
}

func (f *File) find(offset int64, whence int) (int64, error) {
	if offset < 0 {
		return 0, refused(syscall.ENXIO)
	}
	var found C.off_t
	err := f.on("seek", func(file *C.shoal_file) (bool, error) {
		var errno error
		if whence == seekData {
			found, errno = C.shoal_seek_data(file, C.off_t(offset))
		} else {
			found, errno = C.shoal_seek_hole(file, C.off_t(offset))
		}
		return found < 0, errno
	})
	return int64(found), err
}

// Truncate changes the size; the offset stays.
func (f *File) Truncate(size int64) error {
	if err := f.checkWrite("truncate", syscall.EINVAL); err != nil {
		return err
	}
	f.place.Lock()
	defer f.place.Unlock()
	if _, err := f.here(); err != nil {
		return pathError("truncate", f.name, err)
	}
	return f.on("truncate", func(file *C.shoal_file) (bool, error) {
		r, errno := C.shoal_ftruncate(file, C.off_t(size))
		return r < 0, errno
	})
}

// Flush returns once the file's buffered writes have reached the servers, so that they survive the death of this
// process. It is needed only if the option "flush_on_close" is 0.
func (f *File) Flush() error {
	return f.on("flush", func(file *C.shoal_file) (bool, error) {
		r, errno := C.shoal_flush(file)
		return r < 0, errno
	})
}

// Sync flushes the file and waits until its bytes are on disk on all their servers. On a directory it calls FS.Sync.
func (f *File) Sync() error {
	if f.isDirectory() {
		return f.onDirectory("sync", func(*directory) error { return f.fs.Sync() })
	}
	return f.on("sync", func(file *C.shoal_file) (bool, error) {
		r, errno := C.shoal_fsync(file)
		return r < 0, errno
	})
}

// Lock locks the file as flock(2) does, against everybody else in the cluster, and waits for that; Close unlocks it.
// `how`: syscall.LOCK_SH, LOCK_EX or LOCK_UN, each also with LOCK_NB: then it fails with EAGAIN instead of waiting.
func (f *File) Lock(how int) error {
	return f.on("lock", func(file *C.shoal_file) (bool, error) {
		r, errno := C.shoal_flock(file, C.int(how))
		return r < 0, errno
	})
}

// LockRange locks bytes as fcntl(2) does, but for this File rather than the process. `kind` is syscall.F_RDLCK, F_WRLCK
// or F_UNLCK. A size of 0 covers everything from offset on. Without `wait`, a conflicting lock gives EAGAIN.
func (f *File) LockRange(kind int, offset, size int64, wait bool) error {
	waits := C.int(0)
	if wait {
		waits = 1
	}
	return f.on("lock", func(file *C.shoal_file) (bool, error) {
		r, errno := C.shoal_lock(file, C.int(kind), C.off_t(offset), C.off_t(size), waits)
		return r < 0, errno
	})
}
