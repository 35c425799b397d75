package house

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// neverLinks lists packages that a program must not link, not even indirectly.
var neverLinks = []struct {
	program, prefix, why string
}{
	{"dapr", "github.com/dapr/components-contrib", "it makes the CLI slow to start; only the sidecar needs drivers"},
	{"daprd", "helm.sh/helm", "every pod has a sidecar, which must be small; only the CLI installs charts"},
	{"daprd", "github.com/spf13/cobra", "the sidecar has no commands"},
	{"daprd", "github.com/spf13/viper", "the sidecar has no configuration file of this kind"},
	{"daprd", "k8s.io/client-go", "its clients need several megabytes, and scanners report the vulnerabilities of the whole module; the sidecar asks the operator instead"},
	{"daprd", "github.com/aws/aws-sdk-go-v2", "it costs memory and makes the start longer; register the driver that needs it in pkg/drivers/all"},
	{"daprd-all", "helm.sh/helm", "only the CLI installs charts"},
	{"daprd-all", "go.etcd.io/etcd/server", "only the scheduler runs etcd"},
	{"dapr", "go.etcd.io/etcd", "the CLI reaches jobs through the scheduler"},
	{"controlplane", "helm.sh/helm", "only the CLI installs charts"},
	{"controlplane", "github.com/spf13/cobra", "the control plane has no commands"},
	{"controlplane", "github.com/dapr/components-contrib", "only the sidecar needs drivers"},
	{"controlplane", "k8s.io/client-go/kubernetes", "it needs several megabytes; use pkg/controlplane/kubeapi"},
	{"controlplane", "k8s.io/client-go/informers", "it needs several megabytes; use pkg/controlplane/kubeapi"},
}

func TestProgramsNeverLink(t *testing.T) {
	for _, rule := range neverLinks {
		for _, dep := range depsOf(t, "cmd/"+rule.program) {
			if dep == rule.prefix || strings.HasPrefix(dep, rule.prefix+"/") {
				t.Errorf("%s links %s: %s (\"go mod why -m\" shows which package imports it)", rule.program, dep, rule.why)
				break
			}
		}
	}
}

// Every command imports cmdutil, and so does the test of every command.
func TestCmdutilImportsNoHelm(t *testing.T) {
	deps := strings.Join(depsOf(t, "pkg/cli/cmdutil"), "\n")
	require.Contains(t, deps, "github.com/spf13/cobra")
	require.NotContains(t, deps, "helm.sh/helm", "it makes every command slow to build; put what needs it into pkg/cli/installer")
}

// Many commands read what these packages provide, and none of that needs a chart.
func TestMonitoringImportsNoHelm(t *testing.T) {
	var checked []string
	for _, p := range packages(t) {
		dir := strings.TrimPrefix(p.ImportPath, modulePath()+"/")
		if !strings.HasPrefix(dir, "pkg/cli/monitor/") && !strings.HasPrefix(dir, "pkg/cli/client/") {
			continue
		}
		checked = append(checked, p.Name)
		if strings.Contains(strings.Join(depsOf(t, dir), "\n"), "helm.sh/helm") {
			t.Errorf("%s imports Helm, which is slow to build: do not import doctor or installer, and let the caller pass a function", dir)
		}
	}
	require.Contains(t, checked, "source")
}
