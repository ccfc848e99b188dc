package tests

import (
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"shoal"
)

func shell(t testing.TB, directory, script string) string {
	t.Helper()
	output, err := exec.Command("bash", "-ec", `cd "$0"; `+script, directory).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, output)
	}
	return string(output)
}

func TestCopiesOfAFullVolumeHaveEverything(t *testing.T) {
	m := newMachine(t)
	id := m.create(m.claim("one", ""))
	original := m.publish(m.use(id.String()))
	must(t, unix.Mknod(original+"/socket", unix.S_IFSOCK|0o600, 0))
	shell(t, original, `mkdir -m 0 closed; head -c 4M /dev/urandom >file; ln file closed/link; ln -s /nowhere dangling
		mkfifo pipe; mknod device c 1 3; touch $'\xff\n'; chown -hR 7:8 .; chmod 6755 file; chmod 3770 .; sync file`)
	attributes := map[string]string{"user.a": "1", "trusted.a": "2", "security.a": "3",
		"security.capability": "\x00\x00\x00\x02\x01" + strings.Repeat("\x00", 15)}
	for name, value := range attributes {
		must(t, m.files.Setxattr(id.Data()+"/file", name, []byte(value), 0))
	}
	const describe = `find . -printf '%p %M %U:%G %n %T@ %l\n' | sort; cksum file`
	for _, source := range []string{id.String(), m.snapshot("monday", id)} {
		copied := m.create(m.claim(unique("copy"), source))
		request := m.use(copied.String())
		equal(t, shell(t, m.publish(request), describe), shell(t, original, describe))
		for name, value := range attributes {
			found, err := m.files.Getxattr(copied.Data()+"/file", name)
			must(t, err)
			equal(t, string(found), value)
		}
		m.unpublish(request)
		must(t, m.delete(copied.String()))
	}
	equal(t, m.list("volumes"), ".shoal-csi one")
}

func TestAVolumeAboveItsQuotaCanBeRestoredAndCloned(t *testing.T) {
	m := newMachine(t)
	id := m.create(m.claim("one", ""))
	must(t, m.files.SetQuota(id.Home(), 8*mib, shoal.Unlimited))
	shell(t, m.publish(m.use(id.String())), "truncate -s 6M file; touch 1 2 3; sync file")
	must(t, m.files.SetQuota(id.Home(), 4*mib, shoal.Unlimited))
	for _, source := range []string{id.String(), m.snapshot("monday", id)} {
		claim := m.claim(unique("copy"), source)
		claim.Parameters["maxFiles"] = "2"
		target := m.publish(m.use(m.create(claim).String()))
		equal(t, shell(t, target, "stat -c %s file; ls; touch more 2>/dev/null || truncate -s 7M file 2>/dev/null || echo full"),
			"6291456\n1\n2\n3\nfile\nfull\n")
	}
}

func TestDeletingSaysWhatProtectsAFile(t *testing.T) {
	m := newMachine(t)
	id := m.filled("one")
	target := m.publish(m.use(id.String()))
	shell(t, target, "chattr +i file")
	refused(t, m.delete(id.String()), codes.FailedPrecondition, "chattr")
	shell(t, target, "chattr -i file; mkdir sub")
	_, err := m.files.CreateSnapshot(id.Data()+"/sub", "by-hand")
	must(t, err)
	refused(t, m.delete(id.String()), codes.FailedPrecondition, "shoal snapshot delete")
	must(t, m.files.DeleteSnapshot(id.Data()+"/sub", "by-hand"))
	must(t, m.delete(id.String()))
	equal(t, m.list("volumes"), ".shoal-csi")
}

func TestAVolumeGetsBothCopiesOfItsRecordBack(t *testing.T) {
	m := newMachine(t)
	id := m.create(m.claim("one", ""))
	for _, name := range []string{"user.shoal-csi.backup", "user.shoal-csi"} {
		must(t, m.files.Removexattr(id.Home(), name))
		m.create(m.claim("one", ""))
		_, err := m.files.Getxattr(id.Home(), name)
		must(t, err)
	}
}

func TestACopyOntoAVolumeLeavesItsRecord(t *testing.T) {
	m := newMachine(t)
	one, two := m.create(m.claim("one", "")), m.create(m.claim("two", ""))
	names, err := m.files.Listxattr(one.Home())
	must(t, err)
	for _, name := range names {
		value, err := m.files.Getxattr(one.Home(), name)
		must(t, err)
		must(t, m.files.Setxattr(two.Home(), name, value, 0))
	}
	// Leave only the backup copy of the driver's attribute, as a restore from a tar archive would.
	must(t, m.files.Removexattr(one.Home(), "user.shoal-csi"))
	must(t, m.delete(one.String()))
	must(t, m.delete(two.String()))
	equal(t, m.list("volumes"), ".shoal-csi")
}
