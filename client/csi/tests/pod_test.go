package tests

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

func record(number int) []byte { return fmt.Appendf(nil, "%15d\n", number) }

// runPod is a container with a subPath, a mount nested in that, and an open file. It writes until something fails, and
// prints a dot whenever it has checked everything.
func runPod(subPath, inside string) error {
	if err := errors.Join(
		unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""),
		unix.Mount(subPath, inside, "", unix.MS_BIND, ""),
		unix.Mount("none", inside+"/config", "tmpfs", 0, ""),
		os.WriteFile(inside+"/config/setting", nil, 0o644),
	); err != nil {
		return err
	}
	file, err := os.Create(inside + "/records")
	if err != nil {
		return err
	}
	for number := 0; ; number++ {
		wanted := record(number)
		offset, found := int64(number*len(wanted)), make([]byte, len(wanted))
		if _, err := file.WriteAt(wanted, offset); err != nil {
			return err
		}
		if _, err := file.ReadAt(found, offset); err != nil || !bytes.Equal(found, wanted) {
			return fmt.Errorf("record %d is %q: %v", number, found, err)
		}
		if _, err := os.Stat(inside + "/config/setting"); err != nil {
			return err
		}
		fmt.Fprint(os.Stderr, ".")
		time.Sleep(5 * time.Millisecond)
	}
}

type pod struct{ *container }

func (m *machine) startPod(target string) pod {
	must(m, os.MkdirAll(target+"/sub/config", 0o755))
	command := exec.Command(os.Args[0], "pod", target+"/sub", m.TempDir())
	p := pod{startContainer(m, command)}
	p.goesOn()
	return p
}

// goesOn gives the number of records that were acknowledged.
func (p pod) goesOn() int {
	p.Helper()
	written := func() int { return strings.Count(contents(p, p.log), ".") }
	before := written()
	eventually(p, "the pod writes", func() bool { return p.hasEnded() || written() > before+5 })
	if p.hasEnded() {
		p.Fatal("the pod has failed")
	}
	return written()
}
