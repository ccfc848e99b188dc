package tests

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal"
	"shoal-csi/internal/controller"
	"shoal-csi/internal/volume"
)

// crashes runs call, and aborts it with a panic once the controller has made `steps` changes to the cluster. It returns
// false if the call finished with fewer changes.
func (n *tenant) crashes(steps int, call func()) (crashed bool) {
	n.server.AfterStep = func() {
		if steps--; steps == 0 {
			crashed = true
			panic("crash")
		}
	}
	defer func() {
		n.server.AfterStep = nil
		if crashed {
			recover()
		}
	}()
	call()
	return false
}

func TestCallsAreRepeatedAfterACrashAtAnyStep(t *testing.T) {
	n := newTenant(t)
	for step, crashed := 1, true; crashed; step++ {
		crashed = false
		twice := func(call func()) {
			crashed = n.crashes(step, call) || crashed
			call()
		}
		var first, clone, restored volume.ID
		var snapshot string
		twice(func() { first = n.filled("first") })
		twice(func() { must(t, n.expand(first.String(), 8*mib)) })
		twice(func() { snapshot = n.snapshot("monday", first) })
		twice(func() { clone = n.create(n.claim("clone", first.String())) })
		equal(t, n.list(first.Home()+"/.snapshots"), "monday")
		twice(func() { must(t, n.delete(first.String())) })
		equal(t, n.list(first.Home()), "")
		twice(func() { restored = n.create(n.claim("restored", snapshot)) })
		twice(func() { n.deleteSnapshot(snapshot) })
		for _, id := range []volume.ID{clone, restored} {
			equal(t, n.list(id.Home()), "complete data")
			equal(t, n.read(id.Data()+"/file"), "first")
			quota, err := n.files.Quota(id.Data())
			must(t, err)
			equal(t, quota.MaxBytes, 8*mib)
			twice(func() { must(t, n.delete(id.String())) })
		}
		equal(t, n.list("volumes")+" "+n.list("volumes/.shoal-csi"), ".shoal-csi locks")
	}
}

func TestConcurrentCallsAgree(t *testing.T) {
	n := newTenant(t)
	together := func(call func(i int64) error) {
		t.Helper()
		var group sync.WaitGroup
		failures := make([]error, 4)
		for i := range failures {
			group.Go(func() {
				for start := time.Now(); time.Since(start) < timeout; { // retry on Aborted, as CSI sidecars do
					if failures[i] = call(int64(i)); status.Code(failures[i]) != codes.Aborted {
						break
					}
				}
			})
		}
		group.Wait()
		must(t, errors.Join(failures...))
	}
	together(func(int64) error { return n.tryCreate(n.claim("first", "")) })
	first := n.filled("first")
	together(func(i int64) error { return n.expand(first.String(), (10-i)*mib) })
	together(func(int64) error { return n.tryCreate(n.claim("clone", first.String())) })
	together(func(int64) error { return n.delete(first.String()) })
	equal(t, n.list("volumes"), ".shoal-csi clone")
	equal(t, n.read("volumes/clone/data/file"), "first")
	quota, err := n.files.Quota("volumes/clone")
	must(t, err)
	equal(t, quota.MaxBytes, 10*mib)
}

func TestCloneOutlastsItsCaller(t *testing.T) {
	n := newTenant(t)
	first := n.filled("first")
	request := n.claim("clone", first.String())
	ctx, giveUp := context.WithCancel(t.Context())
	slow := controller.Server{AfterStep: sync.OnceFunc(func() {
		giveUp()
		must(t, n.expand(first.String(), 8*mib))
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := n.server.CreateVolume(brief, request)
		equal(t, err != nil, true)
	})}
	_, err := slow.CreateVolume(ctx, request)
	must(t, err)
	equal(t, n.read("volumes/clone/data/file"), "first")
}

func TestDeletedVolumeComesBackFromTheTrash(t *testing.T) {
	n := newTenant(t)
	for _, name := range []string{"plain", "snapshotted"} {
		id := n.filled(name)
		must(t, n.files.WriteFile(id.Data()+"/scratch", nil, 0o644))
		must(t, n.files.Remove(id.Data()+"/scratch"))
		if name == "snapshotted" {
			n.snapshot("monday", id)
		}
		must(t, n.delete(id.String()))
		refused(t, n.expand(id.String(), 8*mib), codes.NotFound, "no volume")
		_, err := n.files.Undelete(id.Home(), shoal.UndeleteOptions{})
		must(t, err)
		equal(t, n.list(id.Data())+" "+n.read(id.Data()+"/file"), "file "+name)
		quota, err := n.files.Quota(id.Data())
		must(t, err)
		equal(t, quota.MaxBytes, 4*mib)
		equal(t, quota.Bytes, uint64(len(name)))
		must(t, n.expand(id.String(), 8*mib))
	}
}

func TestDeletingTouchesNothingElse(t *testing.T) {
	n := newTenant(t)
	kept, doomed := n.filled("kept"), n.filled("doomed")
	must(t, n.files.MkdirAll("static/set/data", 0o755))
	must(t, n.files.Mkdir("volumes/empty", 0o755))
	must(t, n.files.Symlink("kept", "volumes/link"))
	must(t, n.files.Symlink("../../kept/data", doomed.Data()+"/link"))
	must(t, n.files.Clone(kept.Home(), "volumes/copy"))
	for _, handle := range []string{doomed.String(), "static", "/static/set", "/volumes/kept", "volume:/", "volume:/.",
		"volume:/volumes", "volume:/static/set", "volume:/volumes/empty", "volume:/volumes/link", "volume:/volumes/copy",
		"volume:/volumes/kept/data", "volume:/volumes/x/../kept", "volume:/volumes/.shoal-csi", "snapshot:/volumes/kept"} {
		must(t, n.delete(handle))
		n.deleteSnapshot(handle)
	}
	refused(t, n.tryCreate(n.claim("empty", "")), codes.AlreadyExists, "not a volume")
	_, err := n.files.CreateSnapshot(kept.Data(), "by-hand")
	must(t, err)
	refused(t, n.delete(kept.String()), codes.FailedPrecondition, "shoal snapshot delete")
	equal(t, n.list("volumes"), ".shoal-csi copy empty kept link")
	equal(t, n.list("static")+" "+n.list("static/set"), "set data")
	equal(t, n.read(kept.Data()+"/file")+n.read("volumes/copy/data/file"), "keptkept")
}

func TestVolumesComeAndGoWhileAChunkserverHangs(t *testing.T) {
	n := newTenant(t)
	first := n.filled("first")
	defer freeze(t, "chunkserver-1")()
	n.create(n.claim("second", ""))
	must(t, n.delete(first.String()))
}

func TestParameters(t *testing.T) {
	n := newTenant(t)
	request := n.claim("../a näme", "")
	for _, wrong := range []string{"directory=a", "directory=/a/../b", "directory=/" + strings.Repeat("a", 64), "mode=999",
		"uid=ann", "gid=-1", "maxFiles=0", "keepDeleted=7", "keepDeleted=999999999d", "colour=red"} {
		name, value, _ := strings.Cut(wrong, "=")
		request.Parameters = map[string]string{name: value}
		refused(t, n.tryCreate(request), codes.InvalidArgument, name)
	}
	equal(t, n.list("."), "")

	request.Parameters = map[string]string{"directory": "/", "mode": "2750", "uid": "7", "gid": "8", "maxFiles": "1",
		"keepDeleted": "0", "csi.storage.k8s.io/pvc/name": "mine"}
	id := n.create(request)
	info, err := n.files.Stat(id.Data())
	must(t, err)
	equal(t, info.Mode(), fs.ModeDir|fs.ModeSetgid|0o750)
	equal(t, [2]uint32{info.Sys().(*shoal.Stat).UID, info.Sys().(*shoal.Stat).GID}, [2]uint32{7, 8})
	must(t, n.files.Mkdir(id.Data()+"/one", 0o755))
	equal(t, errors.Is(n.files.Mkdir(id.Data()+"/two", 0o755), syscall.EDQUOT), true)
	request.Parameters["uid"] = "9"
	refused(t, n.tryCreate(request), codes.AlreadyExists, "parameters")
	must(t, n.delete(id.String()))
	_, err = n.files.Undelete(id.Home(), shoal.UndeleteOptions{})
	equal(t, errors.Is(err, fs.ErrNotExist), true)
}

func TestFailedCreationLeavesNothing(t *testing.T) {
	n := newTenant(t)
	first := n.filled("first")
	request := n.claim("clone", first.String())
	request.CapacityRange.RequiredBytes, request.CapacityRange.LimitBytes = mib, mib
	refused(t, n.tryCreate(request), codes.OutOfRange, "at least")
	manager := n.secrets["key"]
	n.secrets["key"] = n.newKey(unique("user"))
	refused(t, n.tryCreate(n.claim("second", "")), codes.Unknown, "--manage")
	n.secrets["key"] = manager
	must(t, n.delete(first.String()))
	equal(t, n.list("volumes"), ".shoal-csi")
}
