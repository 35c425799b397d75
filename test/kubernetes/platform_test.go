//go:build kubernetes

package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// assignedUser is the user of all pods in a strict namespace.
const assignedUser = "1000680000"

// createStrictNamespace creates a namespace with restricted Pod Security, and all rules of
// test/cluster/manifests/platforms.yaml.
func (c cluster) createStrictNamespace(t testing.TB, name string) {
	t.Helper()
	c.kubectl(t, "create", "namespace", name)
	c.kubectl(t, "label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted", "pod-security.kubernetes.io/warn=restricted",
		"imitate/aks-automatic=true", "imitate/openshift=true", "imitate/istio=true")
}

// requireRulesApplied checks that the pods of a strict namespace run with the assigned user, and that a second Service
// for the pods of an app would be refused.
func (c cluster) requireRulesApplied(t *testing.T, namespace, app string) {
	t.Helper()
	users := c.kubectl(t, "get", "pods", "-n", namespace, "-l", "app="+app, "-o", "jsonpath={.items[*].spec.securityContext.runAsUser}")
	require.Contains(t, strings.Fields(users), assignedUser)
	out, err := c.tryKubectl(t, "expose", "deployment/"+app, "-n", namespace, "--name=twin", "--port=80", "--dry-run=server")
	require.Error(t, err, out)
	require.Contains(t, out, "same selector as the Service")
}

// upgradeAfterEnforcer needs a release that Helm 4 has installed. It leaves the webhook as AKS's admissions enforcer
// leaves that of an older release, and upgrades. The upgrade also moves the operator to the node's network, as on EKS.
func (c cluster) upgradeAfterEnforcer(t *testing.T) {
	t.Helper()
	const selector = `{"matchExpressions":[{"key":"kubernetes.io/metadata.name","operator":"NotIn","values":["` + controlPlane + `"]},
		{"key":"control-plane","operator":"NotIn","values":["true"]},{"key":"kubernetes.azure.com/managedby","operator":"NotIn","values":["aks"]}]}`
	c.kubectl(t, "patch", "mutatingwebhookconfiguration", "dapr-sidecar-injector", "--field-manager=admissionsenforcer", "--type=json",
		`-p=[{"op":"add","path":"/webhooks/0/namespaceSelector","value":`+selector+`}]`)
	c.helm(t, "upgrade", "dapr", c.chart(), "-n", controlPlane, "--server-side=true", "--reuse-values", "--set", "dapr_operator.hostNetwork=true")

	eventually.NoError(t, 2*time.Minute, func() error {
		out, err := c.tryKubectl(t, "create", "--dry-run=server", "-f", "testdata/converted.yaml")
		ready := c.kubectl(t, "get", "endpointslices", "-n", controlPlane, "-l", "kubernetes.io/service-name=dapr-api",
			"-o", "jsonpath={.items[*].endpoints[?(@.conditions.ready==true)].addresses[0]}")
		if err != nil || ready != "10.200.0.1" {
			return fmt.Errorf("the operator is ready at %q, and the conversion says: %s", ready, out)
		}
		return nil
	})
	for _, namespace := range []string{"kube-system", controlPlane} {
		require.NotContains(t, c.kubectl(t, "create", "--dry-run=server", "-n", namespace, "-f", "testdata/trial.yaml", "-o", "yaml"), "name: daprd\n")
	}
}
