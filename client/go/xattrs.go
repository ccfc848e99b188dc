package shoal

// #include <shoal/shoal.h>
// #include <stdlib.h>
import "C"

import (
	"strings"
	"unsafe"
)

// XATTR_SIZE_MAX and XATTR_LIST_MAX of linux/limits.h. A buffer of this size always suffices, which avoids asking for
// the size first and racing with a change.
const mostXattr = 64 << 10

// The flags of Setxattr.
const (
	XattrCreate  = 1 // EEXIST if it exists
	XattrReplace = 2 // ENODATA if it does not
)

func (f *FS) onXattr(op, name, attribute string, work func(fs *C.shoal_fs, path, attribute *C.char) (bool, error)) error {
	text, err := toText(attribute)
	if err != nil {
		return pathError(op, name, err)
	}
	defer C.free(unsafe.Pointer(text))
	return f.on(op, name, func(fs *C.shoal_fs, path *C.char) (bool, error) { return work(fs, path, text) })
}

// Getxattr gives an extended attribute, such as "user.colour"; syscall.ENODATA if there is none.
func (f *FS) Getxattr(name, attribute string) ([]byte, error) {
	value := make([]byte, mostXattr)
	var size C.ssize_t
	err := f.onXattr("getxattr", name, attribute, func(fs *C.shoal_fs, path, attribute *C.char) (bool, error) {
		var errno error
		size, errno = C.shoal_getxattr(fs, path, attribute, unsafe.Pointer(&value[0]), mostXattr)
		return size < 0, errno
	})
	if err != nil {
		return nil, err
	}
	return append([]byte{}, value[:size]...), nil
}

// Setxattr sets an extended attribute. `flags`: 0, XattrCreate or XattrReplace.
func (f *FS) Setxattr(name, attribute string, value []byte, flags int) error {
	bytes := C.CBytes(value)
	defer C.free(bytes)
	return f.onXattr("setxattr", name, attribute, func(fs *C.shoal_fs, path, attribute *C.char) (bool, error) {
		r, errno := C.shoal_setxattr_flags(fs, path, attribute, bytes, C.size_t(len(value)), C.int(flags))
		return r < 0, errno
	})
}

// Listxattr gives the names of the extended attributes, in no order.
func (f *FS) Listxattr(name string) ([]string, error) {
	names := make([]byte, mostXattr)
	var size C.ssize_t
	err := f.on("listxattr", name, func(fs *C.shoal_fs, path *C.char) (bool, error) {
		var errno error
		size, errno = C.shoal_listxattr(fs, path, (*C.char)(unsafe.Pointer(&names[0])), mostXattr)
		return size < 0, errno
	})
	if err != nil || size == 0 {
		return nil, err
	}
	return strings.Split(string(names[:size-1]), "\x00"), nil
}

// Removexattr removes an extended attribute; syscall.ENODATA if there is none.
func (f *FS) Removexattr(name, attribute string) error {
	return f.onXattr("removexattr", name, attribute, func(fs *C.shoal_fs, path, attribute *C.char) (bool, error) {
		r, errno := C.shoal_removexattr(fs, path, attribute)
		return r < 0, errno
	})
}
