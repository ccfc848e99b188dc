package shoal

import (
	"io/fs"
	"os"
	"syscall"
)

// Error is an error of the system, with what the library says of it. Where os.IsNotExist, os.IsExist or os.IsPermission
// has to be true, a *fs.PathError or *os.LinkError holds the bare syscall.Errno instead: they know no other type.
// errors.As finds a syscall.Errno in both.
type Error struct {
	Errno   syscall.Errno
	Message string
}

func (e *Error) Error() string { return e.Message }

// Unwrap gives the number, which errors.Is compares with fs.ErrNotExist and the like.
func (e *Error) Unwrap() error { return e.Errno }

// Timeout is what os.IsTimeout asks.
func (e *Error) Timeout() bool { return e.Errno.Timeout() }

// An argument that no call takes: both fs.ErrInvalid and, as from the system, syscall.EINVAL.
type invalid string

func (i invalid) Error() string        { return string(i) }
func (i invalid) Is(target error) bool { return target == fs.ErrInvalid }
func (i invalid) Unwrap() error        { return syscall.EINVAL }

// refused is the library's error for what this package finds by itself.
func refused(number syscall.Errno) error { return &Error{number, number.Error()} }

// cause gives what belongs into a PathError or LinkError: never another one, and what os.IsNotExist and its siblings know.
func cause(err error) error {
	if wrapped, ok := err.(*fs.PathError); ok {
		err = wrapped.Err
	}
	if e, ok := err.(*Error); ok && (os.IsNotExist(e.Errno) || os.IsExist(e.Errno) || os.IsPermission(e.Errno)) {
		return e.Errno
	}
	return err
}

// pathError gives nil for nil.
func pathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: cause(err)}
}

// linkError gives nil for nil.
func linkError(op, from, to string, err error) error {
	if err == nil {
		return nil
	}
	return &os.LinkError{Op: op, Old: from, New: to, Err: cause(err)}
}
