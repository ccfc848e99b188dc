package shoal

import (
	"errors"
	"syscall"
	"testing"
)

func TestLockRange(t *testing.T) {
	files := connect(t)
	one, err := files.Create("file")
	must(t, err)
	other, err := files.Create("file")
	must(t, err)
	defer other.Close()
	must(t, one.LockRange(syscall.F_WRLCK, 10, 5, false))
	must(t, other.LockRange(syscall.F_WRLCK, 15, 0, false))
	if err := other.LockRange(syscall.F_RDLCK, 14, 1, false); !errors.Is(err, syscall.EAGAIN) {
		t.Errorf("a locked byte gave %v", err)
	}
	go one.Close()
	must(t, other.LockRange(syscall.F_RDLCK, 14, 1, true))
}
