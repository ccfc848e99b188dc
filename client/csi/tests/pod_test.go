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

// runPod acts as a pod's container: it bind-mounts a subPath of a volume, mounts a tmpfs inside that, and keeps a file
// open. Until something fails, it writes a record, reads it back, checks that the tmpfs is still there, and prints a
// dot.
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

// goesOn waits until the pod has written several more records, and returns how many it has written and verified in all.
// It fails the test if the pod has exited.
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
