package tests

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"shoal-csi/internal/mounts"
	"shoal-csi/internal/service"
)

// logFile is shown if the test fails.
func logFile(t testing.TB, name string) *os.File {
	file, err := os.Create(filepath.Join(testDir, unique(name)+".log"))
	must(t, err)
	t.Cleanup(func() {
		file.Close()
		if text, _ := os.ReadFile(file.Name()); t.Failed() {
			t.Logf("%s:\n%s", name, text[max(0, len(text)-3000):])
		}
	})
	return file
}

// container is a program in a mount namespace of its own, with bidirectional propagation.
type container struct {
	testing.TB
	command *exec.Cmd
	mark    *os.File // of the namespace, which keeps its number from being reused
	log     string
	ended   chan struct{}
}

func startContainer(t testing.TB, command *exec.Cmd) *container {
	log := logFile(t, command.Args[1])
	c := &container{TB: t, command: command, log: log.Name(), ended: make(chan struct{})}
	command.Stderr, command.SysProcAttr = log, &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS}
	must(t, command.Start())
	var err error
	c.mark, err = os.Open(fmt.Sprintf("/proc/%d/ns/mnt", command.Process.Pid))
	must(t, err)
	go func() {
		command.Wait()
		close(c.ended)
	}()
	t.Cleanup(c.kill)
	return c
}

func (c *container) processes() (pids []int) {
	own, _ := c.mark.Stat()
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		namespace, _ := os.Stat("/proc/" + entry.Name() + "/ns/mnt")
		if pid, err := strconv.Atoi(entry.Name()); err == nil && os.SameFile(namespace, own) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// signalChildren reaches all processes but the first.
func (c *container) signalChildren(signal syscall.Signal) {
	for _, pid := range c.processes() {
		if pid != c.command.Process.Pid {
			unix.Kill(pid, signal)
		}
	}
}

// kill ends all its processes, as running out of memory does.
func (c *container) kill() {
	// A process leaves the namespace before its last thread has closed its files.
	dying, lingers := c.processes(), func(pid int) bool { return unix.Kill(pid, 0) == nil }
	c.command.Process.Kill()
	c.signalChildren(unix.SIGSTOP)
	eventually(c, "the container is empty", func() bool {
		c.signalChildren(unix.SIGKILL)
		return len(c.processes()) == 0 && c.hasEnded() && !slices.ContainsFunc(dying, lingers)
	})
	c.mark.Close()
}

func (c *container) terminate() { must(c, c.command.Process.Signal(unix.SIGTERM)) }

func (c *container) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

func (c *container) awaitExit(status int) {
	c.Helper()
	eventually(c, "the container exits", c.hasEnded)
	equal(c, c.command.ProcessState.ExitCode(), status)
	c.kill()
}

func dial(t testing.TB, socket string) *grpc.ClientConn {
	connection, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { connection.Close() })
	return connection
}

// machine is a node of Kubernetes.
type machine struct {
	*tenant
	kubelet            string
	state              mounts.State
	plugin, supervisor *container
	node               csi.NodeClient
}

func newMachine(t testing.TB) *machine {
	top := filepath.Join(testDir, unique("node"))
	m := &machine{tenant: newTenant(t), kubelet: top + "/kubelet", state: mounts.State(top + "/state")}
	t.Cleanup(func() { evictMounts(t) })
	must(t, os.Mkdir(top, 0o755))
	must(t, unix.Mount("none", top, "tmpfs", 0, ""))
	must(t, unix.Mount("", top, "", unix.MS_SHARED, ""))
	t.Cleanup(func() { unix.Unmount(top, unix.MNT_DETACH) })
	// The mount table resolves links, and escapes blanks.
	must(t, os.MkdirAll(top+"/other disk/plugins_registry", 0o755))
	must(t, os.Symlink("other disk", m.kubelet))
	m.startSupervisor()
	m.startPlugin()
	return m
}

func (m *machine) socket() string { return m.kubelet + "/plugins/csi.shoal/csi.sock" }

func (m *machine) startDriver(arguments ...string) *container {
	return startContainer(m, exec.Command("shoal-csi", append(arguments, "--state-dir", string(m.state))...))
}

func (m *machine) startPlugin() {
	m.plugin = m.startDriver("node", "--node-id", "one", "--kubelet-dir", m.kubelet)
	eventually(m, "the plugin answers", func() bool { return service.Probe(m.Context(), m.socket()) == nil })
	m.node = csi.NewNodeClient(dial(m, m.socket()))
}

func (m *machine) startSupervisor(flags ...string) {
	ready := filepath.Join(testDir, unique("ready"))
	m.supervisor = m.startDriver(append([]string{"supervisor", "--ready-file", ready}, flags...)...)
	eventually(m, "the supervisor is ready", func() bool { return exists(ready) })
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !os.IsNotExist(err)
}

func (m *machine) mounts() []mounts.Mount {
	all, err := m.state.Mounts()
	must(m, err)
	return all
}

// awaitMounts allows for a removal that the plugin's periodic sweep has begun.
func (m *machine) awaitMounts(count int) {
	m.Helper()
	eventually(m, fmt.Sprint("there are ", count, " mounts"), func() bool { return len(m.mounts()) == count })
}

// use is the kubelet's request for a new pod.
func (m *machine) use(handle string, options ...string) *csi.NodePublishVolumeRequest {
	pod := filepath.Join(m.kubelet, "pods", unique("pod"))
	must(m, os.MkdirAll(pod, 0o750))
	return &csi.NodePublishVolumeRequest{VolumeId: handle, TargetPath: pod + "/mount", Secrets: m.secrets,
		VolumeCapability: capability(options...)}
}

func (m *machine) tryPublish(request *csi.NodePublishVolumeRequest) error {
	_, err := m.node.NodePublishVolume(m.Context(), request)
	return err
}

func (m *machine) publish(request *csi.NodePublishVolumeRequest) string {
	m.Helper()
	must(m, m.tryPublish(request))
	return request.TargetPath
}

func (m *machine) tryUnpublish(request *csi.NodePublishVolumeRequest) error {
	_, err := m.node.NodeUnpublishVolume(m.Context(),
		&csi.NodeUnpublishVolumeRequest{VolumeId: request.VolumeId, TargetPath: request.TargetPath})
	return err
}

func (m *machine) unpublish(request *csi.NodePublishVolumeRequest) {
	m.Helper()
	must(m, m.tryUnpublish(request))
	equal(m, exists(request.TargetPath), false)
}

func contents(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}
