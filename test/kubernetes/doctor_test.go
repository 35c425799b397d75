//go:build kubernetes

package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// finding is one finding of "dapr doctor -k -o json".
type finding struct {
	Check, Level, Found, Why, Fix, NotChecked string
	Fixable                                   bool
}

type findings []finding

// of returns the findings of a check that are not "ok".
func (f findings) of(check string) findings {
	var bad findings
	for _, one := range f {
		if one.Check == check && one.Level != "ok" {
			bad = append(bad, one)
		}
	}
	return bad
}

// doctor runs "dapr doctor -k", and checks that the exit code matches the findings.
func (c cluster) doctor(t *testing.T, args ...string) findings {
	t.Helper()
	out, err := c.run(t, c.cli, append([]string{"doctor", "-k", "-o", "json"}, args...)...)
	var report struct {
		Scope    string
		Findings findings
		Summary  struct{ Errors int }
	}
	require.NoError(t, json.Unmarshal([]byte(out), &report), out)
	require.Equal(t, "cluster", report.Scope)
	code := 0
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		code = exit.ExitCode()
	}
	want := 0
	if report.Summary.Errors > 0 {
		want = 1
	}
	require.Equal(t, want, code, out)
	return report.Findings
}

// waitForFinding waits until "dapr doctor -k" reports a finding with the given check,
// level and text. An empty level matches all.
func (c cluster) waitForFinding(t *testing.T, check, level, text string) finding {
	t.Helper()
	var seen finding
	eventually.NoError(t, 90*time.Second, func() error {
		all := c.doctor(t)
		for _, f := range all.of(check) {
			if (level == "" || f.Level == level) && strings.Contains(f.Found, text) {
				seen = f
				return nil
			}
		}
		return fmt.Errorf("no finding of %s says %q, but: %+v", check, text, all.of(check))
	})
	t.Logf("%s %s: %s\n  %s\n  fix: %s", seen.Level, seen.Check, seen.Found, seen.Why, seen.Fix)
	return seen
}

// waitHealthy waits until there are no errors and warnings.
func (c cluster) waitHealthy(t *testing.T) {
	t.Helper()
	eventually.NoError(t, 2*time.Minute, func() error {
		for _, f := range c.doctor(t) {
			if f.Level == "error" || f.Level == "warning" {
				return fmt.Errorf("%s %s: %s", f.Level, f.Check, f.Found)
			}
		}
		return nil
	})
}

// applyFix runs the command that a finding suggests.
func (c cluster) applyFix(t *testing.T, f finding) {
	t.Helper()
	args := strings.Fields(f.Fix)
	require.Equal(t, "kubectl", args[0], f.Fix)
	c.kubectl(t, args[1:]...)
}

// TestDevelopment uses one installation for development. It runs the apps of a run file, and joins apps. Then it
// breaks the cluster in several ways, checks that "dapr doctor -k" finds each problem, and repairs it with the
// suggested command. It leaves the cluster as it was.
func TestDevelopment(t *testing.T) {
	c := startedCluster(t)
	images(t, c)
	c.loadDoctorApp(t)

	none := c.doctor(t)
	require.Len(t, none.of("control-plane"), 1)
	require.Equal(t, "dapr init -k", none.of("control-plane")[0].Fix)

	// Not t.Cleanup: the test's context is cancelled before cleanups run.
	defer func() {
		_, _ = c.tryKubectl(t, "delete", "-f", "testdata/doctor.yaml", "-f", "testdata/dangling.yaml", "--ignore-not-found")
		c.dapr(t, "uninstall", "-k", "--all", "--yes")
		c.nothingLeft(t)
	}()
	c.dapr(t, "init", "-k", "--wait", "--timeout", "240", "--dev")
	c.waitHealthy(t)
	t.Log(c.dapr(t, "doctor", "-k"))
	c.waitForInjector(t)

	c.runSteps(t, append(runFileSteps(t), step{name: "apps are joined", do: joinApps}))
	c.kubectl(t, "delete", "components.dapr.io/statestore", "configurations.dapr.io/appconfig") // those of --dev
	c.runSteps(t, []step{
		{name: "an app needs attention", do: needsAttention},
		{name: "the injector is down", do: injectorDown},
		{name: "definitions were changed", do: changedDefinitions},
		{name: "a service does not start", do: missingImage},
		{name: "certificates expire", do: expiringCertificates},
		{name: "components refer to missing objects", do: danglingReferences},
		{name: "the user may only list pods", do: limitedUser},
	})
}

func (c cluster) loadDoctorApp(t *testing.T) {
	t.Helper()
	app := newFiles(t)
	app.add(filepath.Join(c.bin, "testapp"), "/testapp")
	app.add("../../LICENSE", "/app/LICENSE") // creates the working directory
	c.load(t, app.save("localhost/doctor-app:1", "/testapp"))
}

func needsAttention(t *testing.T, c cluster) {
	c.kubectl(t, "apply", "-f", "testdata/attention.yaml", "-f", "testdata/doctor.yaml")
	c.waitForPod(t, "app=doctor", "2/2")
	f := c.waitForFinding(t, "attention", "warning", "doctor: the subscription to orders through no-such-broker has no effect")
	require.Contains(t, f.Fix, "dapr logs --app-id doctor -k")
	c.kubectl(t, "delete", "-f", "testdata/attention.yaml")
	c.waitHealthy(t)
	c.kubectl(t, "delete", "-f", "testdata/doctor.yaml", "--cascade=foreground")
}

func injectorDown(t *testing.T, c cluster) {
	c.kubectl(t, "scale", "deployment/dapr-sidecar-injector", "-n", controlPlane, "--replicas=0")
	scaled := c.waitForFinding(t, "control-plane", "error", "dapr-sidecar-injector is scaled to 0")
	c.waitForFinding(t, "webhook", "error", "has no ready endpoint")
	c.waitForFinding(t, "injection", "error", "would get none in the namespace default")

	c.kubectl(t, "apply", "-f", "testdata/doctor.yaml")
	c.waitForPod(t, "app=doctor", "1/1")
	missed := c.waitForFinding(t, "pods", "error", "requests a sidecar but has none")
	require.Equal(t, "kubectl rollout restart deployment/doctor -n default", missed.Fix)

	// Without an injector nobody restores the certificate.
	c.kubectl(t, "patch", "mutatingwebhookconfiguration", "dapr-sidecar-injector", "--type=json", `-p=[{"op":"remove","path":"/webhooks/0/clientConfig/caBundle"}]`)
	c.waitForFinding(t, "webhook", "error", "has no caBundle")

	c.applyFix(t, scaled)
	eventually.NoError(t, time.Minute, func() error {
		if bad := append(c.doctor(t).of("webhook"), c.doctor(t).of("injection")...); len(bad) > 0 {
			return fmt.Errorf("%+v", bad)
		}
		return nil
	})
	c.applyFix(t, missed)
	c.waitForPod(t, "app=doctor", "2/2")
	c.waitHealthy(t)
}

func changedDefinitions(t *testing.T, c cluster) {
	c.kubectl(t, "patch", "customresourcedefinition", "components.dapr.io", "--type=json",
		`-p=[{"op":"replace","path":"/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/type/maxLength","value":7}]`)
	c.kubectl(t, "delete", "customresourcedefinition", "resiliencies.dapr.io")
	require.True(t, c.waitForFinding(t, "definitions", "warning", "somebody has changed components.dapr.io").Fixable)
	require.True(t, c.waitForFinding(t, "definitions", "error", "the cluster lacks resiliencies.dapr.io").Fixable)

	out := c.dapr(t, "doctor", "-k", "--fix")
	require.Contains(t, out, "definitions: applied components.dapr.io, resiliencies.dapr.io")
	c.waitHealthy(t)
	require.Equal(t, "253", c.kubectl(t, "get", "customresourcedefinition", "components.dapr.io",
		"-o", "jsonpath={.spec.versions[0].schema.openAPIV3Schema.properties.spec.properties.type.maxLength}"))
}

func missingImage(t *testing.T, c cluster) {
	c.kubectl(t, "set", "image", "deployment/dapr-operator", "-n", controlPlane, "dapr-operator=localhost/no-such-image:1")
	f := c.waitForFinding(t, "control-plane", "error", "the image localhost/no-such-image:1 cannot be pulled")
	require.Contains(t, f.Fix, "kubectl logs -n "+controlPlane+" deployment/dapr-operator")
	c.kubectl(t, "rollout", "undo", "deployment/dapr-operator", "-n", controlPlane)
	c.waitHealthy(t)
}

func expiringCertificates(t *testing.T, c cluster) {
	c.dapr(t, "mtls", "renew-certificate", "-k", "--valid-until", "20")
	require.Equal(t, "dapr mtls renew-certificate -k", c.waitForFinding(t, "certificates", "warning", "the root certificate expires in 19 days").Fix)
	c.waitForFinding(t, "certificates", "warning", "the issuer certificate expires in 19 days")
	// The app must know the new root before the next renewal.
	c.kubectl(t, "rollout", "restart", "deployment/doctor")
	c.kubectl(t, "rollout", "status", "deployment/doctor", "--timeout=60s")
	c.dapr(t, "mtls", "renew-certificate", "-k", "--valid-until", "365")
	// The kubelet refreshes the mounted roots when a pod changes, and otherwise after 60 to 90 s.
	c.kubectl(t, "annotate", "pods", "-n", controlPlane, "-l", "app=dapr-sidecar-injector", "renewed=true")
	c.waitHealthy(t)

	c.kubectl(t, "scale", "deployment/dapr-sentry", "-n", controlPlane, "--replicas=0")
	c.waitForFinding(t, "control-plane", "error", "dapr-sentry is scaled to 0")
	// Until sentry has ended, it repairs the ConfigMap.
	c.kubectl(t, "wait", "--for=delete", "pod", "-n", controlPlane, "-l", "app=dapr-sentry", "--timeout=60s")
	c.kubectl(t, "patch", "configmap", "dapr-trust-bundle", "-n", controlPlane, "--type=merge", `-p={"data":{"ca.crt":"none"}}`)
	c.waitForFinding(t, "trust-bundle", "error", "the ConfigMap dapr-trust-bundle has other root certificates than the Secret")
	c.kubectl(t, "scale", "deployment/dapr-sentry", "-n", controlPlane, "--replicas=1")
	c.waitHealthy(t)
}

func danglingReferences(t *testing.T, c cluster) {
	c.kubectl(t, "apply", "-f", "testdata/dangling.yaml")
	c.waitForFinding(t, "resources", "error", `the Component default/nosecret reads redisPassword from the Secret "no-such-secret", which does not exist`)
	c.waitForFinding(t, "resources", "error", `the Component default/nokey reads redisPassword from the Secret "doctor", which has no key "password", only other`)
	c.waitForFinding(t, "resources", "error", `the Component default/nostore reads secrets from the secret store "vault", which does not exist in its namespace`)
	c.waitForFinding(t, "resources", "error", "names the Configuration default/no-such-configuration, which does not exist")
	// The level depends on the age of the pod.
	f := c.waitForFinding(t, "pods", "", "the sidecar of the pod default/dangling is not ready: pod dangling: it ended with exit code 1")
	require.Contains(t, f.Fix, "dapr logs -k -a dangling -n default -p dangling")
	require.Empty(t, c.doctor(t, "-n", "kube-public").of("resources"), "the mistakes are in another namespace")
	c.kubectl(t, "delete", "-f", "testdata/dangling.yaml")
	c.waitHealthy(t)
}

// limitedUser runs the checks as a user who may not read everything.
func limitedUser(t *testing.T, c cluster) {
	c.kubectl(t, "create", "serviceaccount", "limited")
	c.kubectl(t, "create", "clusterrole", "limited", "--verb=get,list", "--resource=pods")
	c.kubectl(t, "create", "clusterrolebinding", "limited", "--clusterrole=limited", "--serviceaccount=default:limited")
	defer c.kubectl(t, "delete", "clusterrolebinding/limited", "clusterrole/limited", "serviceaccount/limited")
	config := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(config, []byte(c.kubectl(t, "config", "view", "--raw", "--minify")), 0o600))
	token := c.kubectl(t, "create", "token", "limited")
	c.kubectl(t, "--kubeconfig", config, "config", "set-credentials", "limited", "--token="+token)
	c.kubectl(t, "--kubeconfig", config, "config", "set-context", "--current", "--user=limited")

	all := c.doctor(t, "--kubeconfig", config)
	require.Len(t, all.of("cluster"), 1)
	require.Contains(t, all.of("cluster")[0].Found, "get secrets")
	require.Empty(t, all.of("pods"))
	require.Contains(t, fmt.Sprint(all.of("certificates")), "not checked")
}
