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

// logFile creates a log file. If the test fails, the file's last 3,000 bytes are printed.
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

// container is a program in its own mount namespace. Mounts propagate in both directions, as with Kubernetes'
// mountPropagation: Bidirectional.
type container struct {
	testing.TB
	command *exec.Cmd
	mark    *os.File // the mount namespace, kept open so that its inode number is not reused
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

// signalChildren sends the signal to every process in the container except the one that it was started with.
func (c *container) signalChildren(signal syscall.Signal) {
	for _, pid := range c.processes() {
		if pid != c.command.Process.Pid {
			unix.Kill(pid, signal)
		}
	}
}

// kill ends all the container's processes, as the OOM killer would, and waits until they are gone.
func (c *container) kill() {
	// A dying process leaves the mount namespace before its last thread has closed its files. So note the process ids
	// now, and also wait below until those have disappeared.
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

// machine imitates a Kubernetes node that runs the driver's node plugin and its mount supervisor.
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
	// Reach the kubelet's directory through a symlink to a name with a space. The driver must cope with the kernel's
	// mount table, which shows links resolved and spaces escaped.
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

// awaitMounts waits until the driver has `count` mounts. It polls because the plugin's periodic cleanup may still be
// removing an unused mount.
func (m *machine) awaitMounts(count int) {
	m.Helper()
	eventually(m, fmt.Sprint("there are ", count, " mounts"), func() bool { return len(m.mounts()) == count })
}

// use creates the directory of a new pod, and returns the kubelet's request to publish the volume there.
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
