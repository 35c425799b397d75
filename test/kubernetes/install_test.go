//go:build kubernetes

package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// otherNamespace exists before the control plane, and has the rules of all platforms.
const otherNamespace = "control"

// TestInstallation installs, changes and removes the control plane. It leaves the
// cluster as it was.
func TestInstallation(t *testing.T) {
	c := startedCluster(t)
	c.kubectl(t, "create", "-f", "testdata/openshift.yaml")
	defer c.kubectl(t, "delete", "-f", "testdata/openshift.yaml")
	c.createStrictNamespace(t, otherNamespace)
	c.loadRuntime(t)
	eventually.NoError(t, time.Minute, func() error {
		if !strings.Contains(c.kubectl(t, "api-versions"), "security.openshift.io/v1") {
			return errors.New("the cluster does not look like OpenShift yet")
		}
		return nil
	})
	c.runSteps(t, []step{
		{name: "into a restricted namespace", do: installRestricted},
		{name: "a second installation is refused", do: secondIsRefused},
		{name: "resources are checked", do: resourcesAreChecked},
		{name: "stored Subscriptions of an old release are converted", do: oldSubscriptions},
		{name: "an upgrade without a change", do: unchangedUpgrade},
		{name: "an upgrade that fails is rolled back", do: failedUpgrade},
		{name: "high availability", do: highAvailability},
		{name: "an immutable field changes", do: immutableField},
		{name: "everything is removed", do: uninstallAll},
	})
}

func installRestricted(t *testing.T, c cluster) {
	out := c.dapr(t, "init", "-k", "-n", otherNamespace, "--wait", "--timeout", "120", "--dev", "--set", "global.logAsJson=true")
	require.Contains(t, out, "Created in the namespace default: Configuration appconfig, Component statestore")
	require.NotContains(t, out, "PodSecurity")
	require.Contains(t, c.kubectl(t, "get", "components"), "state.in-memory")
	c.requireRulesApplied(t, otherNamespace, "dapr-operator")
}

func secondIsRefused(t *testing.T, c cluster) {
	for _, namespace := range []string{otherNamespace, deniedNamespace} {
		out := c.daprFails(t, "init", "-k", "-n", namespace)
		require.Contains(t, out, "is already installed in the namespace "+otherNamespace)
		require.Contains(t, out, `run "dapr upgrade -k"`)
	}
}

// resourcesAreChecked applies the documents in testdata/resources.yaml. Documents with
// the comment "# refused: TEXT" must be refused with that text.
func resourcesAreChecked(t *testing.T, c cluster) {
	text, err := os.ReadFile(filepath.Join("testdata", "resources.yaml"))
	require.NoError(t, err)
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		file := filepath.Join(t.TempDir(), "resource.yaml")
		require.NoError(t, os.WriteFile(file, []byte(document), 0o600))
		out, err := c.tryKubectl(t, "create", "--dry-run=server", "-f", file)
		_, want, refused := strings.Cut(document, "# refused: ")
		if !refused {
			require.NoError(t, err, "%s\n%s", document, out)
			continue
		}
		want, _, _ = strings.Cut(want, "\n")
		require.Error(t, err, document)
		require.Contains(t, out, want)
	}

	// This one is written in another version than it is stored in.
	old := filepath.Join(t.TempDir(), "subscription.yaml")
	require.NoError(t, os.WriteFile(old, []byte("apiVersion: dapr.io/v1alpha1\nkind: Subscription\nmetadata: {name: old}\n"+
		"spec: {pubsubname: pubsub, topic: orders, route: /orders}\nscopes: [nodeapp]\n"), 0o600))
	c.kubectl(t, "create", "-f", old)
	require.Equal(t, "/orders", c.kubectl(t, "get", "subscriptions.v2alpha1.dapr.io", "old", "-o", "jsonpath={.spec.routes.default}"))
	require.Equal(t, "/orders", c.kubectl(t, "get", "subscriptions.v1alpha1.dapr.io", "old", "-o", "jsonpath={.spec.route}"))
	c.kubectl(t, "delete", "-f", old)
}

// oldSubscriptions stores a Subscription in the version that old releases use. The
// operator must convert it before it is ready itself.
func oldSubscriptions(t *testing.T, c cluster) {
	store := func(old bool) {
		patch := fmt.Sprintf(`[{"op":"replace","path":"/spec/versions/0/storage","value":%t},{"op":"replace","path":"/spec/versions/1/storage","value":%t}]`, !old, old)
		c.kubectl(t, "patch", "customresourcedefinition", "subscriptions.dapr.io", "--type=json", "-p="+patch)
	}
	file := filepath.Join(t.TempDir(), "subscription.yaml")
	require.NoError(t, os.WriteFile(file, []byte("apiVersion: dapr.io/v1alpha1\nkind: Subscription\nmetadata: {name: stored}\n"+
		"spec: {pubsubname: pubsub, topic: orders, route: /orders}\n"), 0o600))
	store(true)
	// The API server takes a moment to store in another version.
	eventually.NoError(t, time.Minute, func() error {
		if out, err := c.tryKubectl(t, "create", "-f", file); err != nil {
			return errors.New(out)
		}
		if stored := c.kubectl(t, "get", "customresourcedefinition", "subscriptions.dapr.io", "-o", "jsonpath={.status.storedVersions}"); stored != `["v2alpha1","v1alpha1"]` {
			return fmt.Errorf("stored versions: %s", stored)
		}
		return nil
	})
	// Without the operator nobody converts. The API server drops its cached objects
	// when their definition changes.
	scale := func(replicas string) {
		c.kubectl(t, "scale", "deployment/dapr-operator", "-n", otherNamespace, "--replicas="+replicas)
	}
	scale("0")
	c.kubectl(t, "wait", "--for=delete", "pod", "-n", otherNamespace, "-l", "app=dapr-operator", "--timeout=60s")
	store(false)
	scale("1")
	c.kubectl(t, "rollout", "status", "deployment/dapr-operator", "-n", otherNamespace, "--timeout=60s")
	require.Equal(t, "/orders", c.kubectl(t, "get", "subscriptions.v2alpha1.dapr.io", "stored", "-o", "jsonpath={.spec.routes.default}"))
	c.kubectl(t, "delete", "-f", file)
}

// authority returns the current certificate authority.
func (c cluster) authority(t *testing.T) string {
	t.Helper()
	return c.kubectl(t, "get", "secret", "dapr-trust-bundle", "-n", otherNamespace, "-o", "jsonpath={.data}")
}

func unchangedUpgrade(t *testing.T, c cluster) {
	require.Contains(t, c.dapr(t, "upgrade", "-k"), "Nothing to do")
	out := c.dapr(t, "upgrade", "-k", "--dry-run", "--set", "dapr_sentry.logLevel=debug")
	require.Contains(t, out, "Objects to change: Deployment dapr-sentry\n")
	require.Contains(t, c.dapr(t, "upgrade", "-k"), "Nothing to do", "a dry run changes nothing")
	require.Contains(t, c.daprFails(t, "upgrade", "-k", "--runtime-version", "0.0.1"), "this program installs its own version")
	require.Contains(t, c.daprFails(t, "upgrade", "-k", "-n", deniedNamespace), "there is no control plane in the namespace "+deniedNamespace)

	c.kubectl(t, "scale", "-n", otherNamespace, "statefulset/"+scheduler, "--replicas=0")
	require.Contains(t, c.daprFails(t, "upgrade", "-k"), scheduler+" is not ready (Scaled to 0)")
	c.kubectl(t, "scale", "-n", otherNamespace, "statefulset/"+scheduler, "--replicas=1")
	c.kubectl(t, "rollout", "status", "-n", otherNamespace, "statefulset/"+scheduler, "--timeout=90s")
}

func failedUpgrade(t *testing.T, c cluster) {
	before := c.authority(t)
	out := c.daprFails(t, "upgrade", "-k", "--timeout", "20", "--set", "dapr_sentry.extraArgs={--nonsense}")
	require.Contains(t, out, "not ready in time: dapr-sentry")
	require.Contains(t, out, "| sentry: unknown flag --nonsense", "the log of the crashed container")
	require.Contains(t, out, "Rolled back to version")
	require.Contains(t, c.dapr(t, "upgrade", "-k"), "Nothing to do")
	require.Equal(t, before, c.authority(t))
}

func highAvailability(t *testing.T, c cluster) {
	before := c.authority(t)
	c.dapr(t, "upgrade", "-k", "--timeout", "120", "--enable-ha")
	require.Equal(t, before, c.authority(t))
	for _, s := range c.services(t) {
		require.Equal(t, "True", s.Healthy, s.Name)
	}
	require.Equal(t, "3 1 3 3", c.kubectl(t, "get", "deployments", "-n", otherNamespace, "-o", "jsonpath={.items[*].status.readyReplicas}"), "the second is the backup")
	require.Equal(t, "3 3", c.kubectl(t, "get", "statefulsets", "-n", otherNamespace, "-o", "jsonpath={.items[*].status.readyReplicas}"))
	require.Contains(t, c.kubectl(t, "get", "deployment", "dapr-operator", "-n", otherNamespace, "-o", "yaml"), "--log-as-json=true", "earlier values are kept")
	c.policiesAllowAllConnections(t, otherNamespace, "dapr-placement-server > dapr-placement-server:raft", scheduler+" > "+scheduler+":etcd-peer")
}

func immutableField(t *testing.T, c cluster) {
	out := c.dapr(t, "upgrade", "-k", "--timeout", "180", "--set", "dapr_placement.cluster.forceInMemoryLog=false")
	require.Contains(t, out, "Created again while its pods keep running, because an immutable field changes: StatefulSet dapr-placement-server")
	require.Contains(t, c.kubectl(t, "get", "persistentvolumeclaims", "-n", otherNamespace, "-o", "name"), "raft-log-dapr-placement-server-2")
}

func uninstallAll(t *testing.T, c cluster) {
	out := c.dapr(t, "uninstall", "-k", "-n", deniedNamespace)
	require.Contains(t, out, "There is no control plane in the namespace "+deniedNamespace+", but there is one in "+otherNamespace)
	out = c.dapr(t, "uninstall", "-k", "--all", "--dev", "--dry-run")
	require.Contains(t, out, "Would delete the CustomResourceDefinition components.dapr.io and its resources (1)")
	require.Contains(t, c.dapr(t, "uninstall", "-k"), "Removing Dapr from the namespace "+otherNamespace)
	require.Contains(t, c.dapr(t, "uninstall", "-k", "--dev", "--all"), "Deleted all jobs and reminders", "the command finds what the first one has left")
	eventually.NoError(t, time.Minute, func() error {
		_, err := c.tryKubectl(t, "wait", "--for=delete", "persistentvolumeclaims", "--all", "-n", otherNamespace, "--timeout=1s")
		return err
	})
	c.nothingLeft(t)
	require.NotContains(t, c.kubectl(t, "get", "customresourcedefinitions", "-o", "name"), "dapr.io")
	require.Contains(t, c.kubectl(t, "get", "namespaces", "-o", "name"), otherNamespace, "it existed before")
	c.kubectl(t, "delete", "namespace", otherNamespace, "--timeout=60s")
}
