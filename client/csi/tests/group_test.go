package tests

import (
	"os"
	"os/exec"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

func withGroup(request *csi.NodePublishVolumeRequest, group string) *csi.NodePublishVolumeRequest {
	request.VolumeCapability.GetMount().VolumeMountGroup = group
	return request
}

// asMember runs a script as a user who is in the group 2000.
func asMember(t *testing.T, user, directory, script string) string {
	t.Helper()
	command := exec.Command("setpriv", "--reuid="+user, "--regid="+user, "--groups=2000", "sh", "-ec", "umask 022; "+script)
	command.Dir = directory
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, output)
	}
	return string(output)
}

func TestAllUsersOfAnFSGroupWriteOldAndNewFiles(t *testing.T) {
	m := newMachine(t)
	claim := m.claim("one", "")
	claim.Parameters["mode"] = "0700"
	id := m.create(claim)
	shell(t, m.publish(m.use(id.String())), "mkdir -p sub/deep; touch old sub/deep/old; chmod -R go= sub")
	m.snapshot("monday", id)
	first := m.publish(withGroup(m.use(id.String()), "2000"))
	m.publish(withGroup(m.use(id.String(), "ro"), "3000"))
	asMember(t, "1000", first, "mkdir made sub/made; touch new made/new sub/made/new; install -m 600 /dev/null private")
	second := m.publish(withGroup(m.use(id.String()), "2000"))
	asMember(t, "1001", second, "for f in old sub/deep/old new made/new sub/made/new; do echo x >>$f; rm $f; done")
	equal(t, shell(t, second, "stat --printf '%g:%a ' . private .snapshots/monday/old"), "2000:2770 2000:600 0:644 ")
}

func TestAnFSGroupReachesWhatAnEarlierDriverLeftOut(t *testing.T) {
	m := newMachine(t)
	id := m.filled("one").String()
	shell(t, m.publish(m.use(id)), "chgrp 2000 .; chmod 2777 .")
	target := m.publish(withGroup(m.use(id), "2000"))
	equal(t, asMember(t, "1000", target, "touch new; stat --printf '%g:%a ' file new"), "2000:664 2000:664 ")
}

func TestAnFSGroupSparesWhatIsNotTheVolumes(t *testing.T) {
	m := newMachine(t)
	id, outside := m.filled("one").String(), t.TempDir()
	must(t, os.WriteFile(outside+"/file", nil, 0o600))
	shell(t, m.publish(m.use(id)), "ln -s "+outside+" dir; ln -s "+outside+"/file link; ln -s /nowhere dangling; mkfifo pipe;"+
		"touch fixed program; chattr +i fixed; chmod 2755 program")
	target := m.publish(withGroup(m.use(id), "2000"))
	equal(t, shell(t, target, "stat -L --printf '%g:%a ' dir/file link fixed pipe program"), "0:600 0:600 0:644 2000:664 2000:775 ")
}
