package shoal

/*
#include <shoal/shoal.h>
#include <stdint.h>

int shoalGoIsOver(uintptr_t context);

static inline int is_over(void *context, const struct shoal_progress *progress) {
	return shoalGoIsOver((uintptr_t)context);
}
static inline void watch_calls(uintptr_t context) { shoal_watch_calls(is_over, (void *)context); }
*/
import "C"

import (
	"context"
	"errors"
	"runtime"
	"runtime/cgo"
	"syscall"
)

// WithContext returns a view of f that uses ctx. Once ctx is done, its calls, and those of files opened through it,
// stop waiting for servers and return ctx's error. They check ctx about every tenth of a second, so a faster call
// completes. An interrupted operation may still take effect. Closing either FS closes both.
func (f *FS) WithContext(ctx context.Context) *FS {
	return &FS{connection: f.connection, ctx: ctx}
}

//export shoalGoIsOver
func shoalGoIsOver(handle C.uintptr_t) C.int {
	if cgo.Handle(handle).Value().(context.Context).Err() != nil {
		return 1
	}
	return 0
}

// call runs `work`, a call of the C library, and converts its error. The goroutine is locked to its thread meanwhile,
// because the library's error message is thread-local.
func call(ctx context.Context, work func() (failed bool, errno error)) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if ctx.Done() != nil {
		handle := cgo.NewHandle(ctx)
		defer handle.Delete()
		C.watch_calls(C.uintptr_t(handle))
		defer C.shoal_watch_calls(nil, nil)
	}
	failed, errno := work()
	if !failed {
		return nil
	}
	if ctx.Err() != nil && errors.Is(errno, syscall.ECANCELED) {
		return ctx.Err()
	}
	number, ok := errno.(syscall.Errno)
	if !ok {
		number = syscall.EIO
	}
	return &Error{number, C.GoString(C.shoal_error())}
}
