package shoal

import (
	"io/fs"
	"os"
	"syscall"
)

// Error is an errno with the library's message. os.IsNotExist, os.IsExist and os.IsPermission don't unwrap custom
// types, so for their errnos a *fs.PathError or *os.LinkError holds the bare syscall.Errno instead of an Error.
// errors.As finds a syscall.Errno in both cases.
type Error struct {
	Errno   syscall.Errno
	Message string
}

func (e *Error) Error() string { return e.Message }

// Unwrap gives the number, which errors.Is compares with fs.ErrNotExist and the like.
func (e *Error) Unwrap() error { return e.Errno }

// Timeout reports whether the error is a timeout. os.IsTimeout calls it.
func (e *Error) Timeout() bool { return e.Errno.Timeout() }

// invalid is the error for a bad argument. errors.Is matches it with both fs.ErrInvalid and syscall.EINVAL.
type invalid string

func (i invalid) Error() string        { return string(i) }
func (i invalid) Is(target error) bool { return target == fs.ErrInvalid }
func (i invalid) Unwrap() error        { return syscall.EINVAL }

// refused returns an *Error like the C library's, for a failure that this package detects itself.
func refused(number syscall.Errno) error { return &Error{number, number.Error()} }

// cause returns the error to put inside a PathError or LinkError. It unwraps a PathError, and reduces an *Error to its
// errno where os.IsNotExist, os.IsExist or os.IsPermission must recognize it.
func cause(err error) error {
	if wrapped, ok := err.(*fs.PathError); ok {
		err = wrapped.Err
	}
	if e, ok := err.(*Error); ok && (os.IsNotExist(e.Errno) || os.IsExist(e.Errno) || os.IsPermission(e.Errno)) {
		return e.Errno
	}
	return err
}

// pathError wraps err in a *fs.PathError. It returns nil if err is nil.
func pathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: cause(err)}
}

// linkError wraps err in an *os.LinkError. It returns nil if err is nil.
func linkError(op, from, to string, err error) error {
	if err == nil {
		return nil
	}
	return &os.LinkError{Op: op, Old: from, New: to, Err: cause(err)}
}
