package tests

import (
	"debug/buildinfo"
	"os/exec"
	"path/filepath"
	"testing"
)

// The container images ship the licences that the script go-licences collects, so it must find one for every
// third-party module that is linked into the driver.
func TestEveryLinkedModuleHasItsLicence(t *testing.T) {
	program, err := exec.LookPath("shoal-csi")
	must(t, err)
	info, err := buildinfo.ReadFile(program)
	must(t, err)
	equal(t, len(info.Deps) > 1, true)
	shell(t, ".", `GOFLAGS=-buildvcs=false ../../tools/packaging/go-licences . "$SHOAL_CSI_TEST_DIR/licences"`)
	for _, module := range info.Deps {
		found, _ := filepath.Glob(filepath.Join(testDir, "licences", module.Path, "LICENSE*"))
		if len(found) == 0 && module.Path != "shoal" {
			t.Errorf("the image would lack the licence of %s", module.Path)
		}
	}
}
