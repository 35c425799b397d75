//go:build kubernetes

package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// TestOperations makes the mistakes of an operator, and checks that they do not take apps
// down. It leaves the cluster as it was.
func TestOperations(t *testing.T) {
	c := startedCluster(t)
	images(t, c)
	c.kubectl(t, "apply", "-f", "testdata/prometheus.yaml")
	c.kubectl(t, "wait", "--for=condition=Established", "-f", "testdata/prometheus.yaml", "--timeout=60s")
	backup := &savedBackup{}
	c.runSteps(t, []step{
		{name: "the webhook refuses pods while no injector responds", do: strictWebhook},
		{name: "a job is backed up", do: backup.made},
		{name: "the policies and the doctor fit the cluster", do: productionChecks},
		{name: "the injector is scaled to 0", do: injectorScaledDown},
		{name: "a Job with a sidecar completes", do: jobCompletes},
		{name: "data in pods and a missing pull Secret are reported", do: hiddenMistakes, optional: true},
		{name: "a run file runs in another namespace", do: runInNamespace, optional: true},
		{name: "logs and calls reach all replicas", do: reachReplicas},
		{name: "certificates are renewed twice", do: secondRenewal},
	})
	l := c.startLoad(t)
	c.runSteps(t, []step{
		{name: "the certificate authority is deleted", do: l.step(deletedTrustBundle)},
		{name: "the control plane is installed again", do: l.step(reinstallation)},
		{name: "the backups have outlived it", do: backup.fetch},
		{name: "the namespace is mistyped", do: l.step(mistypedNamespace)},
		{name: "Components are deleted and restored", do: restoredComponents},
		{name: "the new scheduler gets the job from the backup", do: backup.restore},
	})
	for _, file := range []string{"testdata/load.yaml", sample("node"), sample("redis"), "testdata/prometheus.yaml"} {
		c.kubectl(t, "delete", "-f", file)
	}
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	c.kubectl(t, "wait", "--for=delete", "pods", "--all", "--timeout=60s")
	c.nothingLeft(t)
}

func strictWebhook(t *testing.T, c cluster) {
	out := c.dapr(t, append([]string{"init", "-k", "--set", "dapr_sidecar_injector.webhookFailurePolicy=Fail"}, forProduction...)...)
	wait := regexp.MustCompile(`The injector is not ready yet.*Wait for it with "kubectl (.*)"`).FindStringSubmatch(out)
	require.NotNil(t, wait, out)
	c.kubectl(t, append(strings.Fields(wait[1]), "--timeout=120s")...)
	stateStore(t, c)
	c.kubectl(t, "apply", "-f", sample("node"))
	c.waitForPod(t, "app=node", "2/2")
}

func injectorScaledDown(t *testing.T, c cluster) {
	scale := func(replicas string) {
		c.kubectl(t, "scale", "deployment/dapr-sidecar-injector", "-n", controlPlane, "--replicas="+replicas)
	}
	scale("0")
	c.kubectl(t, "wait", "--for=delete", "pod", "-n", controlPlane, "-l", "app=dapr-sidecar-injector", "--timeout=60s")
	out := c.daprFails(t, "status", "-k")
	require.Regexp(t, `dapr-sidecar-injector\s+`+controlPlane+`\s+False\s+Scaled to 0\s`, out)
	require.Contains(t, out, "no pods run for dapr-sidecar-injector")
	scale("1")
	c.kubectl(t, "rollout", "status", "deployment/dapr-sidecar-injector", "-n", controlPlane, "--timeout=60s")
	c.dapr(t, "status", "-k")
}

func jobCompletes(t *testing.T, c cluster) {
	c.kubectl(t, "apply", "-f", "testdata/job.yaml")
	c.kubectl(t, "wait", "--for=condition=complete", "job/once", "--timeout=60s")
	c.kubectl(t, "delete", "-f", "testdata/job.yaml")
}

func reachReplicas(t *testing.T, c cluster) {
	c.kubectl(t, "scale", "deployment/nodeapp", "--replicas=2")
	c.kubectl(t, "rollout", "status", "deployment/nodeapp", "--timeout=60s")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	logs := &background{}
	cmd := exec.CommandContext(ctx, c.cli, "logs", "-k", "-a", "nodeapp", "-f", "--tail", "1")
	cmd.Env, cmd.Stdout, cmd.Stderr = c.env, logs, logs
	require.NoError(t, cmd.Start())
	for _, p := range c.pods(t, "app=node") {
		eventually.NoError(t, time.Minute, func() error { return logs.says(p.Metadata.Name + ": ") })
	}
	// A new pod is followed too.
	c.kubectl(t, "delete", "pod", c.pods(t, "app=node")[0].Metadata.Name)
	c.kubectl(t, "rollout", "status", "deployment/nodeapp", "--timeout=60s")
	for _, p := range c.pods(t, "app=node") {
		eventually.NoError(t, time.Minute, func() error { return logs.says(p.Metadata.Name + ": ") })
	}
	stop()
	_ = cmd.Wait() // it was killed

	require.Contains(t, c.dapr(t, "invoke", "-k", "-a", "nodeapp", "-m", "order", "--verb", "GET"), "App invoked successfully")
	c.kubectl(t, "scale", "deployment/nodeapp", "--replicas=1")
	c.waitForPod(t, "app=node", "2/2")
}

// A pod that knows only the oldest of three root certificates still trusts new pods, and they
// trust it.
func secondRenewal(t *testing.T, c cluster) {
	c.waitForPod(t, "app=node", "2/2")
	c.dapr(t, "mtls", "renew-certificate", "-k")
	c.dapr(t, "mtls", "renew-certificate", "-k")
	c.callFromNewPod(t)
}

// callFromNewPod starts an app that calls the Node app, whose pod is older.
func (c cluster) callFromNewPod(t *testing.T) {
	t.Helper()
	c.waitForInjector(t)
	c.kubectl(t, "apply", "-f", "testdata/newcomer.yaml")
	pod := c.waitForPod(t, "app=newcomer", "2/2").Metadata.Name
	c.kubectl(t, "exec", pod, "-c", "probe", "--", "/probe", "once", "http://localhost:3500/v1.0/invoke/nodeapp/method/order")
	c.removeNewcomer(t)
}

// removeNewcomer deletes that app, and waits until its pod cannot be taken for the next one's.
func (c cluster) removeNewcomer(t *testing.T) {
	t.Helper()
	c.kubectl(t, "delete", "-f", "testdata/newcomer.yaml")
	eventually.NoError(t, time.Minute, func() error {
		if left := c.pods(t, "app=newcomer"); len(left) > 0 {
			return fmt.Errorf("%s is not being deleted", left[0].Metadata.Name)
		}
		return nil
	})
}

func deletedTrustBundle(t *testing.T, c cluster) {
	roots := func() (string, error) {
		return c.tryKubectl(t, "get", "secret", "dapr-trust-bundle", "-n", controlPlane, "-o", `jsonpath={.data.ca\.crt}`)
	}
	before, err := roots()
	require.NoError(t, err)
	c.kubectl(t, "delete", "secret", "dapr-trust-bundle", "-n", controlPlane)
	// Sentry restores the Secret by itself.
	eventually.NoError(t, time.Minute, func() error {
		if now, err := roots(); err != nil || now != before {
			return fmt.Errorf("the root certificates are not the old ones: %q, %w", now, err)
		}
		return nil
	})
	c.kubectl(t, "delete", "service", "dapr-webhook", "-n", controlPlane)
	require.Contains(t, c.dapr(t, "upgrade", "-k"), "Objects to create: Service dapr-webhook")
	c.callFromNewPod(t)
}

func reinstallation(t *testing.T, c cluster) {
	require.Contains(t, c.dapr(t, "uninstall", "-k"), "The certificate authority stays in the Secret dapr-trust-bundle")
	out := c.dapr(t, append([]string{"init", "-k", "--wait", "--timeout", "120"}, forProduction...)...)
	require.Contains(t, out, "The existing certificate authority in the namespace "+controlPlane+" stays in use")
	c.callFromNewPod(t)
}

func mistypedNamespace(t *testing.T, c cluster) {
	out := c.daprFails(t, "uninstall", "-k", "--all", "--yes", "-n", "dapr-sytem")
	require.Contains(t, out, "but there is one in "+controlPlane+": choose it with --namespace. Nothing was deleted")
	require.Contains(t, c.kubectl(t, "get", "components", "-o", "name"), "statestore")
}

func restoredComponents(t *testing.T, c cluster) {
	out := c.daprFails(t, "uninstall", "-k", "--all")
	require.Contains(t, out, "Component default/statestore")
	require.Contains(t, out, "--yes")
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	c.dapr(t, "init", "-k", "--wait", "--timeout", "120")
	files, err := filepath.Glob(filepath.Join(c.home, "dapr-resources-*.yaml"))
	require.NoError(t, err)
	require.Len(t, files, 1)
	require.Contains(t, c.kubectl(t, "apply", "-f", files[0]), "component.dapr.io/statestore created")
	require.NoError(t, os.Remove(files[0]))
}
