package shoal

// #include <stdint.h>
import "C"

import (
	"context"
	"runtime/cgo"
	"unsafe"
)

// A visitor takes a struct of the library, and says whether the call goes on.
type visitor func(unsafe.Pointer) bool

//export shoalGoVisit
func shoalGoVisit(argument, value unsafe.Pointer) C.int {
	if (*cgo.Handle)(argument).Value().(visitor)(value) {
		return 0
	}
	return 1
}

// visit runs a call that gives shoalGoVisit and its argument to the library, and passes the values to each, which may be
// nil. The call has a goroutine of its own, so that each can panic, end its goroutine, or use another context.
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
		if err := ctx.Err(); err != nil { // the library asks only while it waits for servers
			return pathError(op, name, err)
		}
		if err := each(value); err != nil {
			return err
		}
		goOn <- true
	}
	return result
}
