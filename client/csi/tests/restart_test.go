package tests

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// survives checks that `event`, such as a restart of the driver, causes no error and no lost write in a running pod,
// and that new pods share that pod's mount afterwards.
func survives(t *testing.T, event func(*machine, pod)) {
	m := newMachine(t)
	id := m.filled("one")
	request := m.use(id.String())
	running := m.startPod(m.publish(request))
	for range *rounds {
		event(m, running)
		running.goesOn()
		m.publish(request)
		next := m.use(id.String())
		equal(t, contents(t, m.publish(next)+"/file"), "one")
		equal(t, len(m.mounts()), 1)
		m.unpublish(next)
	}
	var wanted []byte
	for number := range running.goesOn() {
		wanted = append(wanted, record(number)...)
	}
	running.kill()
	m.unpublish(request)
	m.supervisor.terminate()
	m.supervisor.awaitExit(0)
	if !strings.HasPrefix(m.read(id.Data()+"/sub/records"), string(wanted)) {
		t.Fatal("acknowledged records are lost")
	}
}

func TestPluginRestarts(t *testing.T) {
	survives(t, func(m *machine, running pod) {
		m.plugin.terminate()
		m.plugin.awaitExit(0)
		m.startPlugin()
		m.plugin.kill()
		running.goesOn()
		m.startPlugin()
	})
}

func TestOthersChangeTheNamesAroundANestedMount(t *testing.T) {
	survives(t, func(m *machine, running pod) {
		for _, directory := range []string{"volumes", "volumes/one/data", "volumes/one/data/sub"} {
			must(t, m.files.Mkdir(directory+"/"+unique("rival"), 0o755))
			running.goesOn()
		}
	})
}

// The kernel detaches a nested mount if a name above it is invalidated, so a new keeper may only expire the names that it
// has taken over.
func TestNestedMountSurvivesATakeOverWithCachedNames(t *testing.T) {
	survives(t, func(m *machine, running pod) {
		old := m.supervisor
		m.startSupervisor()
		for _, directory := range []string{"volumes", "volumes/one/data", "volumes/one/data/sub"} {
			must(t, m.files.Mkdir(directory+"/"+unique("rival"), 0o755))
			running.goesOn()
		}
		old.terminate()
		old.awaitExit(0)
	})
}

func TestMountThatWaitsForItsClusterStays(t *testing.T) {
	survives(t, func(m *machine, _ pod) {
		old, next := m.use("volume:/volumes/one"), m.use("volume:/volumes/one")
		m.publish(old)
		defer freeze(t, "metaserver")()
		m.plugin.kill()
		m.startPlugin()
		m.publish(old)
		m.unpublish(old)
		brief, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err := m.node.NodePublishVolume(brief, next)
		equal(t, err == nil || exists(next.TargetPath), false)
	})
}

func TestSupervisorIsUpgraded(t *testing.T) {
	survives(t, func(m *machine, _ pod) {
		old := m.supervisor
		m.startSupervisor()
		old.terminate()
		old.awaitExit(0)
	})
}

func TestSupervisorWaitsForItsSuccessor(t *testing.T) {
	survives(t, func(m *machine, running pod) {
		old := m.supervisor
		old.terminate()
		m.plugin.kill()
		running.goesOn()
		equal(t, old.hasEnded(), false)
		m.startSupervisor()
		old.awaitExit(0)
		m.startPlugin()
	})
}

func TestUpgradeIsRolledBack(t *testing.T) {
	survives(t, func(m *machine, running pod) {
		old := m.supervisor
		broken := m.startDriver("supervisor", "--shoal", "false", "--ready-file", testDir+"/never")
		eventually(t, "its keeper fails", func() bool { return strings.Contains(contents(t, broken.log), "could not start") })
		running.goesOn()
		broken.terminate()
		broken.awaitExit(0)
		equal(t, exists(testDir+"/never"), false)

		m.startSupervisor()
		m.supervisor.terminate()
		m.supervisor.awaitExit(0)
		m.supervisor = old
	})
}

func needResending(t *testing.T) {
	var major, minor int
	fmt.Sscanf(contents(t, "/proc/sys/kernel/osrelease"), "%d.%d", &major, &minor)
	if major < 6 || (major == 6 && minor < 9) {
		t.Skip("before Linux 6.9, a crash fails the calls that are under way")
	}
}

func TestSupervisorIsKilled(t *testing.T) {
	needResending(t)
	survives(t, func(m *machine, _ pod) {
		m.supervisor.kill()
		m.startSupervisor()
		m.plugin.kill()
		m.startPlugin()
		m.supervisor.kill()
		m.startSupervisor()
	})
}

func TestKeeperIsKilledWithoutAPlugin(t *testing.T) {
	needResending(t)
	survives(t, func(m *machine, running pod) {
		m.plugin.kill()
		m.supervisor.signalChildren(unix.SIGKILL)
		running.goesOn()
		m.startPlugin()
	})
}

func TestSupervisorDiesAlone(t *testing.T) {
	needResending(t)
	survives(t, func(m *machine, running pod) {
		old := m.supervisor
		must(t, old.command.Process.Kill())
		running.goesOn()
		m.startSupervisor()
		old.kill()
	})
}

func TestPodEndsWhileItsWritesAwaitAKeeper(t *testing.T) {
	m := newMachine(t)
	id := m.filled("one")
	request := m.use(id.String())
	must(t, os.WriteFile(m.publish(request)+"/file", []byte("result"), 0o644))
	m.supervisor.kill()
	m.unpublish(request)
	equal(t, len(m.mounts()), 1)
	m.startSupervisor()
	equal(t, m.read(id.Data()+"/file"), "result")
}

func isDead(target string) bool {
	_, err := os.Stat(target + "/file")
	return errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED)
}

func TestDeadMountIsMadeAnew(t *testing.T) {
	m := newMachine(t)
	id := m.filled("one").String()
	restarted, deleted := m.use(id), m.use(id)
	m.publish(restarted)
	m.publish(deleted)
	m.plugin.kill()
	m.supervisor.kill()
	equal(t, isDead(restarted.TargetPath), true)
	m.startPlugin()
	m.startSupervisor()
	equal(t, contents(t, m.publish(m.use(id))+"/file"), "one")
	equal(t, contents(t, m.publish(restarted)+"/file"), "one")
	m.unpublish(deleted)
	m.awaitMounts(1)
	m.unpublish(restarted)
}

func TestPodsDoNotHangForEverWithoutASupervisor(t *testing.T) {
	m := newMachine(t)
	id := m.filled("one").String()
	request, deleted := m.use(id, "timeout=2s"), m.use(id)
	m.publish(request)
	m.publish(deleted)
	must(t, os.WriteFile(request.TargetPath+"/unsynced", nil, 0o644)) // The unmount will wait for the mount's loop device.
	m.supervisor.kill()
	m.publish(deleted) // The mount's process is dead, but neither republishing nor unpublishing may block on it.
	m.unpublish(deleted)
	equal(t, isDead(request.TargetPath), true)
	m.startSupervisor()
	equal(t, contents(t, m.publish(request)+"/file"), "one")
}
