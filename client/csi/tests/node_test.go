package tests

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
)

func TestPodsShareOneMount(t *testing.T) {
	m := newMachine(t)
	one, two := m.filled("one").String(), m.filled("two").String()
	pods := []*csi.NodePublishVolumeRequest{m.use(one), m.use(one, "noexec,noatime", "rw"), m.use(two)}
	pods[1].Readonly = true
	var group sync.WaitGroup
	failures := make([]error, len(pods))
	for i, pod := range pods {
		group.Go(func() { failures[i] = m.tryPublish(pod) })
	}
	group.Wait()
	must(t, errors.Join(failures...))
	equal(t, len(m.mounts()), 1)
	must(t, os.WriteFile(pods[0].TargetPath+"/file", []byte("changed"), 0))
	equal(t, contents(t, pods[1].TargetPath+"/file")+contents(t, pods[2].TargetPath+"/file"), "changedtwo")

	const flags = unix.ST_RDONLY | unix.ST_NOEXEC | unix.ST_NOATIME | unix.ST_NOSUID | unix.ST_NODEV
	var space unix.Statfs_t
	must(t, unix.Statfs(pods[1].TargetPath, &space))
	equal(t, space.Flags&flags, flags)
	pods[1].Readonly = false
	refused(t, m.tryPublish(pods[1]), codes.AlreadyExists, "other access")

	pods = append(pods, m.use(two, "flush_on_close"))
	must(t, os.WriteFile(m.publish(pods[3])+"/last", []byte("words"), 0o644))
	equal(t, len(m.mounts()), 2)
	m.supervisor.terminate()
	for _, pod := range pods {
		m.unpublish(pod)
	}
	m.supervisor.awaitExit(0)
	m.awaitMounts(0)
	equal(t, m.read("volumes/one/data/file")+m.read("volumes/two/data/last"), "changedwords")
}

func TestCacheOutlastsItsMount(t *testing.T) {
	m := newMachine(t)
	id, caches := m.filled("one").String(), t.TempDir()
	shown := func(target string) string {
		text, _ := exec.Command("shoal", "cache", "show", target).CombinedOutput()
		return string(text)
	}
	first, second := m.use(id, "cache_size=16M"), m.use(id, "cache_size=16M,sync")
	equal(t, strings.Contains(shown(m.publish(first)), "has no cache"), true)
	previous := m.supervisor
	m.startSupervisor("--cache-dir", caches)
	previous.terminate()
	previous.awaitExit(0)
	must(t, exec.Command("shoal", "cache", "warm", first.TargetPath).Run())
	equal(t, strings.Contains(shown(m.publish(second)), "0 B of 3 B cached"), true)
	m.unpublish(first)
	m.awaitMounts(1)
	eventually(t, "the last mount has let go of the cache", func() bool { return m.tryPublish(first) == nil })
	equal(t, strings.Contains(shown(first.TargetPath), "3 B of 3 B cached"), true)
	equal(t, contents(t, first.TargetPath+"/file"), "one")
}

func TestSizeIsEnforcedAndRaised(t *testing.T) {
	m := newMachine(t)
	id := m.create(m.claim("one", "")).String()
	target := m.publish(m.use(id))
	equal(t, errors.Is(os.WriteFile(target+"/big", make([]byte, 6*mib), 0o644), unix.EDQUOT), true)
	must(t, m.expand(id, 8*mib))
	must(t, os.WriteFile(target+"/big", make([]byte, 6*mib), 0o644))
	eventually(t, "the statistics show the file", func() bool {
		stats, err := m.node.NodeGetVolumeStats(t.Context(), &csi.NodeGetVolumeStatsRequest{VolumeId: id, VolumePath: target})
		must(t, err)
		bytes, files := stats.Usage[0], stats.Usage[1]
		equal(t, bytes.Total, 8*mib)
		return bytes.Used == 6*mib && bytes.Available == 2*mib && files.Used == 3 && files.Available > 0
	})
}

func TestStaticVolume(t *testing.T) {
	m := newMachine(t)
	must(t, m.files.MkdirAll("sets/ä, b", 0o755))
	must(t, m.files.WriteFile("sets/ä, b/file", []byte("static"), 0o644))
	must(t, m.files.Symlink(m.kubelet, "link"))
	at := func(path string) *csi.NodePublishVolumeRequest {
		request := m.use("any handle")
		request.VolumeContext = map[string]string{"path": path}
		return request
	}
	equal(t, contents(t, m.publish(at("/sets/ä, b/"))+"/file"), "static")
	equal(t, contents(t, m.publish(at("/"))+"/sets/ä, b/file"), "static")
	refused(t, m.tryPublish(at("/missing")), codes.NotFound, "/missing")
	for _, path := range []string{"/link", "/link/pods", "/sets/ä, b/file", "/..", "sets", ""} {
		refused(t, m.tryPublish(at(path)), codes.InvalidArgument, path)
	}
	m.secrets["key"] = m.newKey(unique("reader"), "--read-only")
	equal(t, contents(t, m.publish(at("/sets/ä, b"))+"/file"), "static")
}

func TestReadWriteOncePod(t *testing.T) {
	m := newMachine(t)
	id := m.filled("one").String()
	first, second := m.use(id), m.use(id)
	first.VolumeCapability.AccessMode.Mode = csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER
	second.VolumeCapability = first.VolumeCapability
	m.publish(first)
	refused(t, m.tryPublish(second), codes.FailedPrecondition, "in use")
	m.unpublish(first)
	m.publish(second)
}

func TestFailedPublishingLeavesNothing(t *testing.T) {
	m := newMachine(t)
	id := m.filled("one").String()
	fails := func(request *csi.NodePublishVolumeRequest, code codes.Code, words string) {
		t.Helper()
		refused(t, m.tryPublish(request), code, words)
		equal(t, exists(request.TargetPath), false)
		m.awaitMounts(0)
	}
	fails(m.use(id, "ro,entry_timeout=5"), codes.InvalidArgument, "entry_timeout")
	fails(m.use(id, "threads=many"), codes.Unavailable, "needs a number")
	fails(m.use("volume:/volumes/none"), codes.NotFound, "/volumes/none")
	request := m.use(id)
	request.Secrets = nil
	fails(request, codes.InvalidArgument, "node-publish-secret-name")
	request.Secrets = map[string]string{"key": "no key", "meta": m.secrets["meta"]}
	fails(request, codes.Unavailable, "'key'")

	// If the supervisor's mounts do not propagate to the host, the error must name the missing setting, Bidirectional.
	m.supervisor.kill()
	startContainer(t, exec.Command("sh", "-c",
		`mount --make-rprivate / && exec shoal-csi supervisor --state-dir "$0" --ready-file "$0/ready"`, string(m.state)))
	eventually(t, "the supervisor is ready", func() bool { return exists(string(m.state) + "/ready") })
	fails(m.use(id), codes.Unavailable, "Bidirectional")
}

func TestUnpublishingDeletesNoFiles(t *testing.T) {
	m := newMachine(t)
	request := m.use("any")
	must(t, os.MkdirAll(request.TargetPath+"/stray", 0o755))
	refused(t, m.tryUnpublish(request), codes.Unavailable, "not empty")
	must(t, unix.Mount("none", request.TargetPath, "tmpfs", 0, ""))
	refused(t, m.tryUnpublish(request), codes.FailedPrecondition, "another file system")
}

func TestRenewedKeyReachesTheMount(t *testing.T) {
	m := newMachine(t)
	id := m.filled("one").String()
	pod := m.use(id)
	target := m.publish(pod)
	revoked := m.secrets["key"]
	for _, other := range []string{"no key", newTenant(t).secrets["key"], m.newKey(unique("other"), "--manage")} {
		m.secrets["key"] = other
		refused(t, m.tryPublish(pod), codes.Unavailable, "earlier key")
	}
	works := func() bool { return os.Mkdir(target+"/"+unique("made"), 0o755) == nil }
	equal(t, works(), true)

	administer(t, "key", "revoke", m.name)
	eventually(t, "the mount is locked out", func() bool { return !works() })
	m.secrets["key"] = m.newKey(m.name, "--manage")
	m.publish(pod)
	eventually(t, "the mount has the new key", works)
	m.publish(m.use(id))
	equal(t, len(m.mounts()), 1)

	renewed := contents(t, m.mounts()[0].KeyFile())
	m.secrets["key"] = revoked
	m.publish(pod)
	refused(t, m.tryPublish(m.use(id)), codes.PermissionDenied, "revoked")
	equal(t, contents(t, m.mounts()[0].KeyFile()) == renewed, true)

	administer(t, "mv", "shoal:/"+m.name, "shoal:/"+unique("renamed"))
	m.secrets["key"] = administer(t, "key", "client", m.name, "--renew")
	m.publish(pod)
}

func TestKeysAreRenewedAfterMountOptionsWereEdited(t *testing.T) {
	m := newMachine(t)
	pod := m.use(m.filled("one").String())
	m.publish(pod)
	earlier := contents(t, m.mounts()[0].KeyFile())
	pod.VolumeCapability = capability("ro", "flush_on_close")
	administer(t, "key", "revoke", m.name)
	m.secrets["key"] = m.newKey(m.name, "--manage")
	m.publish(pod)
	equal(t, contents(t, m.mounts()[0].KeyFile()) == earlier, false)
}

func TestClusterKeyIsRotated(t *testing.T) {
	m := newMachine(t)
	m.secrets["key"] = contents(t, testDir+"/cluster/cluster.key") + "meta = " + m.secrets["meta"] + "\n"
	delete(m.secrets, "meta")
	pod := m.use(m.create(m.claim(unique("volume"), "")).String())
	m.publish(pod)
	m.secrets["key"] += "next = " + strings.Repeat("5a", 32) + "\n"
	m.publish(pod)
	equal(t, strings.Contains(contents(t, m.mounts()[0].KeyFile()), "next = "), true)
}
