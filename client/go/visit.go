package shoal

// #include <stdint.h>
import "C"

import (
	"context"
	"runtime/cgo"
	"unsafe"
)

// A visitor receives a pointer to a C struct from the library, and returns whether the library should continue.
type visitor func(unsafe.Pointer) bool

//export shoalGoVisit
func shoalGoVisit(argument, value unsafe.Pointer) C.int {
	if (*cgo.Handle)(argument).Value().(visitor)(value) {
		return 0
	}
	return 1
}

// visit runs `work`, a library call that reports values through the callback shoalGoVisit, and passes each value to
// `each`, which may be nil. `work` runs in its own goroutine, so that `each` may panic, call Goexit, or use another
// context.
func visit[Struct, Value any](ctx context.Context, op, name string, each func(Value) error, convert func(*Struct) Value,
	work func(unsafe.Pointer) error) error {
	values, goOn := make(chan Value), make(chan bool)
	handle := cgo.NewHandle(visitor(func(value unsafe.Pointer) bool {
		if each == nil {
			return true
		}
		values <- convert((*Struct)(value))
		return <-goOn
	}))
	var result error
	go func() {
		defer close(values)
		defer handle.Delete()
		result = work(unsafe.Pointer(&handle))
	}()
	defer func() {
		close(goOn)
		for range values { // until the call has ended
		}
	}()
	for value := range values {
		if err := ctx.Err(); err != nil { // check here: the library polls the context only while it waits for servers
			return pathError(op, name, err)
		}
		if err := each(value); err != nil {
			return err
		}
		goOn <- true
	}
	return result
}
