// These tests call the CSI driver as the kubelet and the CSI sidecars would. Start them with ./run, which gives them
// their own mount and PID namespaces.
package tests

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal-csi/internal/controller"
	"shoal-csi/internal/secret"
	"shoal-csi/internal/volume"
)

const (
	mib     = 1 << 20
	timeout = time.Minute
)

var (
	rounds  = flag.Int("rounds", 1, "How often each restart is repeated")
	testDir = os.Getenv("SHOAL_CSI_TEST_DIR")
	config  = filepath.Join(testDir, "cluster/shoal.conf")
	serial  int
)

func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == "pod" {
		log.Fatal(runPod(os.Args[2], os.Args[3]))
	}
	if testDir == "" {
		log.Fatal("start these tests with client/csi/tests/run BUILD")
	}
	output, err := exec.Command("shoal", "dev", "start", "--dir", filepath.Dir(config), "--chunkservers", "1",
		"--replicas", "1", "--no-mount").CombinedOutput()
	if err != nil {
		log.Fatalf("%v: %s", err, output)
	}
	m.Run()
}

func unique(prefix string) string {
	serial++
	return fmt.Sprint(prefix, serial)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t testing.TB, got, wanted T) {
	t.Helper()
	if got != wanted {
		t.Fatalf("got %v, wanted %v", got, wanted)
	}
}

func refused(t testing.TB, err error, code codes.Code, words string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(err.Error(), words) {
		t.Fatalf("got %v, wanted %v with %q", err, code, words)
	}
}

func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for start := time.Now(); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > timeout {
			t.Fatal("waited in vain until " + what)
		}
	}
}

// administer runs `shoal` with the administrator's key, and returns its standard output. It fails the test on an error.
func administer(t testing.TB, arguments ...string) string {
	t.Helper()
	command := exec.Command("shoal", arguments...)
	command.Env = append(os.Environ(), "SHOAL_CONFIG="+config)
	var complaints strings.Builder
	command.Stderr = &complaints
	output, err := command.Output()
	if err != nil {
		t.Fatalf("shoal %v: %v: %s", arguments, err, &complaints)
	}
	return string(output)
}

// evictMounts ends the sessions of all mounts. If a killed mount had a file open, the next test's first volume would
// otherwise wait 30 s for that session to expire.
func evictMounts(t testing.TB) {
	eventually(t, "no mount has a session", func() bool {
		var listed struct {
			Clients []struct {
				Name    string
				Session string `json:"session_hex"`
			}
		}
		must(t, json.Unmarshal([]byte(administer(t, "clients", "--json")), &listed))
		for _, client := range listed.Clients {
			if strings.HasPrefix(client.Name, "mount:") {
				// May fail if the session has just ended.
				exec.Command("shoal", "evict", client.Session, "--no-wait", "--config", config).Run()
				return false
			}
		}
		return true
	})
}

func freeze(t testing.TB, server string) (thaw func()) {
	var pid int
	_, err := fmt.Sscan(contents(t, testDir+"/cluster/run/"+server+".pid"), &pid)
	must(t, err)
	must(t, syscall.Kill(pid, syscall.SIGSTOP))
	return func() { syscall.Kill(pid, syscall.SIGCONT) }
}

// tenant is a Shoal user with its own directory and a key limited to it. It calls a CSI controller in this process.
type tenant struct {
	testing.TB
	name    string
	secrets map[string]string
	files   *secret.Connection
	server  *controller.Server
}

func newTenant(t testing.TB) *tenant {
	log.SetOutput(logFile(t, "controller"))
	settings, err := os.ReadFile(config)
	must(t, err)
	meta := regexp.MustCompile(`(?m)^meta *= *(.+)$`).FindSubmatch(settings)[1]
	n := &tenant{TB: t, name: unique("team"), secrets: map[string]string{"meta": string(meta)}, server: &controller.Server{}}
	administer(t, "mkdir", "shoal:/"+n.name)
	n.secrets["key"] = n.newKey(n.name, "--manage")
	given, err := secret.Parse(n.secrets, "")
	must(t, err)
	n.files, err = given.Connect(t.Context())
	must(t, err)
	t.Cleanup(n.files.Close)
	return n
}

func (n *tenant) newKey(name string, rights ...string) string {
	return administer(n, append([]string{"key", "client", name, "--root", "/" + n.name}, rights...)...)
}

func capability(options ...string) *csi.VolumeCapability {
	return &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{MountFlags: options}},
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER}}
}

// claim returns a request for a 4 MiB volume. source is the id of the volume or snapshot to copy, or empty.
func (n *tenant) claim(name, source string) *csi.CreateVolumeRequest {
	request := &csi.CreateVolumeRequest{Name: name, Secrets: n.secrets, Parameters: map[string]string{},
		CapacityRange: &csi.CapacityRange{RequiredBytes: 4 * mib}, VolumeCapabilities: []*csi.VolumeCapability{capability()}}
	if strings.HasPrefix(source, "snapshot:") {
		request.VolumeContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
			Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: source}}}
	} else if source != "" {
		request.VolumeContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{
			Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: source}}}
	}
	return request
}

func (n *tenant) tryCreate(request *csi.CreateVolumeRequest) error {
	_, err := n.server.CreateVolume(n.Context(), request)
	return err
}

func (n *tenant) create(request *csi.CreateVolumeRequest) volume.ID {
	n.Helper()
	response, err := n.server.CreateVolume(n.Context(), request)
	must(n, err)
	id, ok := volume.ParseID(volume.Dynamic, response.Volume.VolumeId)
	equal(n, ok, true)
	return id
}

// filled creates a volume with one file, named "file", whose content is the volume's name.
func (n *tenant) filled(name string) volume.ID {
	n.Helper()
	id := n.create(n.claim(name, ""))
	must(n, n.files.WriteFile(id.Data()+"/file", []byte(name), 0o644))
	return id
}

func (n *tenant) delete(handle string) error {
	_, err := n.server.DeleteVolume(n.Context(), &csi.DeleteVolumeRequest{VolumeId: handle, Secrets: n.secrets})
	return err
}

func (n *tenant) expand(handle string, size int64) error {
	_, err := n.server.ControllerExpandVolume(n.Context(), &csi.ControllerExpandVolumeRequest{VolumeId: handle,
		Secrets: n.secrets, CapacityRange: &csi.CapacityRange{RequiredBytes: size}})
	return err
}

func (n *tenant) snapshot(name string, of volume.ID) string {
	n.Helper()
	response, err := n.server.CreateSnapshot(n.Context(),
		&csi.CreateSnapshotRequest{Name: name, SourceVolumeId: of.String(), Secrets: n.secrets})
	must(n, err)
	return response.Snapshot.SnapshotId
}

func (n *tenant) deleteSnapshot(handle string) {
	n.Helper()
	_, err := n.server.DeleteSnapshot(n.Context(), &csi.DeleteSnapshotRequest{SnapshotId: handle, Secrets: n.secrets})
	must(n, err)
}

func (n *tenant) read(name string) string {
	n.Helper()
	text, err := n.files.ReadFile(name)
	must(n, err)
	return string(text)
}

func (n *tenant) list(directory string) string {
	n.Helper()
	entries, err := n.files.ReadDir(directory)
	must(n, err)
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return strings.Join(names, " ")
}
