package tests

import (
	"os/exec"
	"reflect"
	"testing"

	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"
	kubelet "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"shoal-csi/internal/mounts"
)

// Runs csi-sanity, Kubernetes' conformance suite for CSI drivers. The suite skips the cases for capabilities that the
// driver lacks.
func TestSanity(t *testing.T) {
	m := newMachine(t)
	config := sanity.NewTestConfig()
	config.Address, config.ControllerAddress = "unix://"+m.socket(), "unix://"+testDir+"/controller.sock"
	config.TargetPath, config.StagingPath = m.kubelet+"/target", m.kubelet+"/staging"
	config.SecretsFile = testDir + "/secrets.json"
	secrets := map[string]any{}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[sanity.CSISecrets]()) {
		secrets[field.Name] = m.secrets
	}
	must(t, mounts.WriteJSON(config.SecretsFile, secrets))
	startContainer(t, exec.Command("shoal-csi", "controller", "--endpoint", config.ControllerAddress))
	eventually(t, "the controller answers", func() bool {
		return exec.Command("shoal-csi", "probe", "--endpoint", config.ControllerAddress).Run() == nil
	})
	sanity.Test(t, config)
	equal(t, m.list("volumes"), ".shoal-csi")
}

func TestRegistersWithTheKubelet(t *testing.T) {
	m := newMachine(t)
	socket := m.kubelet + "/plugins_registry/csi.shoal-reg.sock"
	registry := kubelet.NewRegistrationClient(dial(t, socket))
	info, err := registry.GetInfo(t.Context(), &kubelet.InfoRequest{})
	must(t, err)
	equal(t, info.Type+" "+info.Name+" "+info.Endpoint, "CSIPlugin csi.shoal "+m.socket())
	registry.NotifyRegistrationStatus(t.Context(), &kubelet.RegistrationStatus{Error: "no such node"})
	m.plugin.awaitExit(1)
	equal(t, exists(socket), false)
}
