//go:build kubernetes

package kubernetes

import (
	"encoding/json"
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

// TestWalkthrough follows docs/guide/kubernetes.md from the installation to the removal. TestHighAvailability has the
// upgrade.
func TestWalkthrough(t *testing.T) {
	c := startedCluster(t)
	c.runSteps(t, []step{
		{name: "images are built and loaded", do: images},
		{name: "nothing is installed yet", do: beforeInit},
		{name: "a failed installation is undone", do: failedInit},
		{name: "the control plane is installed", do: initialise},
		{name: "status shows the services", do: status},
		{name: "the idle control plane needs little memory", do: idleMemory, optional: true},
		{name: "Redis and the component are applied", do: stateStore},
		{name: "legacy apps share state", do: func(t *testing.T, c cluster) { apps(t, c, "testdata/legacy", "/v1.0/state") }},
		{name: "state survives a restart of both apps", do: stateSurvives},
		{name: "the commands show the apps", do: commands},
		{name: "the sidecar refuses callers without a certificate", do: sidecarRefusesStrangers},
		{name: "the current sample works too", do: func(t *testing.T, c cluster) { apps(t, c, deploy, "/v1.0/state/statestore") }},
		{name: "a denied method is refused", do: deniedMethod},
		{name: "a stolen identity is refused", do: stolenIdentity},
		{name: "certificates are renewed under load", do: func(t *testing.T, c cluster) { withoutFailures(t, c, renew) }},
		{name: "user errors are explained", do: userErrors},
		{name: "the apps keep running after an uninstallation", do: func(t *testing.T, c cluster) { withoutFailures(t, c, uninstall) }},
	})
}

func images(t *testing.T, c cluster) {
	c.loadRuntime(t)
	c.loadApps(t)
	c.loadRedis(t)
	c.loadProbe(t)
}

func beforeInit(t *testing.T, c cluster) {
	require.Contains(t, c.daprFails(t, "status", "-k"), `run "dapr init -k"`)
	require.Contains(t, c.daprFails(t, "components", "-k"), "has no definition components.dapr.io; install Dapr with")
	require.Contains(t, c.dapr(t, "list", "-k"), "No Dapr instances found.")
}

// failedInit runs installations that cannot work, and checks the explanations.
func failedInit(t *testing.T, c cluster) {
	noCluster(t, c)
	out := c.daprFails(t, "init", "-k", "--set", "global.mtls.enabld=true")
	require.Contains(t, out, `did you mean "enabled"`)
	require.Contains(t, c.daprFails(t, "init", "-k", "--set", "global.ha.replicaCount=many"), "global.ha.replicaCount")
	require.Regexp(t, denial+"; choose another namespace with --namespace", c.daprFails(t, "init", "-k", "-n", deniedNamespace))
	for _, tt := range []struct {
		name string
		args []string
		want []string
	}{
		{
			"an image that will never come", []string{"--set", "global.tag=missing,global.imagePullPolicy=Never"},
			[]string{"the control plane cannot start: pod ", "/dapr:missing is not on the node", `"dapr image push REGISTRY"`},
		},
		{
			"a crash, and no matching node", []string{"--set", "dapr_sentry.extraArgs={--nonsense}", "--set", "dapr_placement.resources.requests.memory=1Pi"},
			[]string{
				"not ready in time: ", "it ended with exit code 2", "| sentry: unknown flag --nonsense",
				"no node can run it: 0/1 nodes are available: 1 Insufficient memory",
			},
		},
	} {
		out := c.daprFails(t, append([]string{"init", "-k", "--wait", "--timeout", "15", "-n", controlPlane}, tt.args...)...)
		for _, want := range tt.want {
			require.Contains(t, out, want, tt.name)
		}
		c.nothingLeft(t)
	}
	missingPermissions(t, c)
}

func noCluster(t *testing.T, c cluster) {
	require.Contains(t, c.daprFails(t, "status", "-k", "--kubeconfig", filepath.Join(t.TempDir(), "none")), "no such file")
	require.Contains(t, c.daprFails(t, "init", "-k", "--context", "kubeon"), `has no context "kubeon" (it has kubeone); did you mean "kubeone"?`)

	unreachable := filepath.Join(t.TempDir(), "kubeconfig")
	config := c.kubectl(t, "config", "view", "--raw", "--minify")
	require.NoError(t, os.WriteFile(unreachable, []byte(config), 0o600))
	c.kubectl(t, "--kubeconfig", unreachable, "config", "set-cluster", "kubeone", "--server=https://127.0.0.1:1")
	require.Contains(t, c.daprFails(t, "init", "-k", "--kubeconfig", unreachable), "connection refused; check that it is running and that the context is right")

	nowhere := c
	nowhere.env = []string{"HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH")}
	require.Contains(t, nowhere.daprFails(t, "init", "-k"), "no cluster to talk to: there is no kubeconfig in ")
}

// missingPermissions installs as a user who may only read, and create Deployments.
func missingPermissions(t *testing.T, c cluster) {
	c.kubectl(t, "create", "serviceaccount", "guest")
	c.kubectl(t, "create", "clusterrole", "guest", "--verb=get,list,create", "--resource=pods,secrets,deployments.apps")
	c.kubectl(t, "create", "clusterrolebinding", "guest", "--clusterrole=guest", "--serviceaccount=default:guest")
	guest := filepath.Join(t.TempDir(), "kubeconfig")
	config := c.kubectl(t, "config", "view", "--raw", "--minify")
	require.NoError(t, os.WriteFile(guest, []byte(config), 0o600))
	token := c.kubectl(t, "create", "token", "guest")
	c.kubectl(t, "--kubeconfig", guest, "config", "set-credentials", "guest", "--token="+token)
	c.kubectl(t, "--kubeconfig", guest, "config", "set-context", "--current", "--user=guest")
	out := c.daprFails(t, "init", "-k", "--kubeconfig", guest)
	require.Contains(t, out, "missing permissions")
	require.Contains(t, out, "statefulsets.apps: create")
	require.NotContains(t, out, "deployments.apps", "the user has this permission")
	c.nothingLeft(t)
	c.dapr(t, "list", "-k", "--kubeconfig", guest)
	c.kubectl(t, "delete", "clusterrolebinding/guest", "clusterrole/guest", "serviceaccount/guest")
}

func initialise(t *testing.T, c cluster) {
	out := c.dapr(t, "init", "-k", "--wait", "--timeout", "240")
	require.Contains(t, out, "Making the jump to hyperspace...")
	require.Regexp(t, "Using the namespace "+controlPlane+", because .*"+denial, out)
	require.Contains(t, out, "installed in the namespace "+controlPlane+". To check it: dapr status -k")
	require.Equal(t, "1", c.kubectl(t, "get", "deployment", schedulerBackup, "-n", controlPlane, "-o", "jsonpath={.status.readyReplicas}"))
}

type serviceStatus struct{ Name, Namespace, Healthy, Status, Version string }

func (c cluster) services(t *testing.T) map[string]serviceStatus {
	t.Helper()
	var all []serviceStatus
	out := c.dapr(t, "status", "-k", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(out), &all))
	services := make(map[string]serviceStatus)
	for _, s := range all {
		services[s.Name] = s
	}
	return services
}

func status(t *testing.T, c cluster) {
	services := c.services(t)
	for _, name := range []string{"dapr-operator", "dapr-placement-server", scheduler, "dapr-sentry", "dapr-sidecar-injector"} {
		s := services[name]
		require.Equal(t, "True", s.Healthy, name)
		require.Equal(t, "Running", s.Status, name)
		require.Equal(t, controlPlane, s.Namespace, name)
	}
	require.Contains(t, c.dapr(t, "status", "-k"), "NAME")
	require.Contains(t, c.dapr(t, "mtls", "-k"), "Mutual TLS is enabled in your Kubernetes cluster")
	require.Contains(t, c.dapr(t, "mtls", "expiry"), "Root certificate expires in ")
}

func stateStore(t *testing.T, c cluster) {
	c.kubectl(t, "apply", "-f", sample("redis"))
	c.kubectl(t, "rollout", "status", "deployment/redis", "--timeout=90s")
	require.Equal(t, "component.dapr.io/statestore created", c.kubectl(t, "apply", "-f", sample("statestore")))
	require.Contains(t, c.dapr(t, "components", "-k"), "state.redis")
}

// deploy is the directory with the sample's manifests.
const deploy = "../../samples/hello/deploy"

// sample is returns the path of one of the sample's manifests.
func sample(name string) string { return filepath.Join(deploy, name+".yaml") }

// apps deploys the two apps in a directory, and checks that they work together.
func apps(t *testing.T, c cluster, directory, route string) {
	start := time.Now()
	c.kubectl(t, "apply", "-f", filepath.Join(directory, "node.yaml"))
	c.kubectl(t, "rollout", "status", "deployment/nodeapp", "--timeout=120s")
	node := c.waitForPod(t, "app=node", "2/2")
	t.Logf("the pod was 2/2 after %s", time.Since(start).Round(100*time.Millisecond))
	for pid, name := range c.processes(t, node) {
		t.Logf("%s %d kB", name, memory(t, pid, "Rss"))
	}
	c.kubectl(t, "apply", "-f", filepath.Join(directory, "python.yaml"))
	c.kubectl(t, "rollout", "status", "deployment/pythonapp", "--timeout=120s")
	c.waitForPod(t, "app=python", "2/2")
	c.waitForOrders(t)

	log := c.kubectl(t, "logs", node.Metadata.Name, "-c", "node", "--tail=-1")
	require.Contains(t, log, "saving orders at "+route+"\n")
	require.Regexp(t, `Got a new order! Order ID: \d+\nSuccessfully persisted state\.\nGot a new order! Order ID: \d+\nSuccessfully persisted state\.\n`, log)
	require.NotContains(t, c.kubectl(t, "logs", node.Metadata.Name, "-c", "daprd", "--tail=-1"), "open sesame", "no secret in a log")
}

// order asks the Node app for the latest order id, from the node.
func (c cluster) order(t *testing.T) (int, error) {
	t.Helper()
	address := c.kubectl(t, "get", "service", "nodeapp", "-o", "jsonpath={.spec.clusterIP}")
	out, err := c.get(t, "http://"+address+"/order")
	if err != nil {
		return 0, err
	}
	var order struct{ OrderID int }
	if err := json.Unmarshal([]byte(out), &order); err != nil {
		return 0, fmt.Errorf("order %q: %w", out, err)
	}
	return order.OrderID, nil
}

// waitForOrders waits until the order id has grown three times in a row, and returns
// the last id. A restarted Python app counts from 1 again.
func (c cluster) waitForOrders(t *testing.T) int {
	t.Helper()
	var seen []int
	eventually.NoError(t, time.Minute, func() error {
		id, err := c.order(t)
		switch {
		case err != nil:
		case len(seen) == 0 || id > seen[len(seen)-1]:
			seen = append(seen, id)
			fallthrough
		case id == seen[len(seen)-1]:
			err = errors.New("none yet")
		default:
			seen, err = nil, fmt.Errorf("back to %d", id)
		}
		if len(seen) < 4 {
			return fmt.Errorf("orders so far: %v, then: %w", seen, err)
		}
		return nil
	})
	t.Logf("orders: %v", seen)
	return seen[len(seen)-1]
}

func stateSurvives(t *testing.T, c cluster) {
	c.kubectl(t, "scale", "deployment/pythonapp", "--replicas=0")
	eventually.NoError(t, time.Minute, func() error {
		if n := len(c.pods(t, "app=python")); n > 0 {
			return fmt.Errorf("%d pods of the Python app", n)
		}
		return nil
	})
	var before int
	eventually.NoError(t, time.Minute, func() (err error) { before, err = c.order(t); return err })
	c.kubectl(t, "delete", "pod", "-l", "app=node", "--wait=true", "--timeout=90s")
	c.waitForPod(t, "app=node", "2/2")
	eventually.NoError(t, time.Minute, func() error {
		after, err := c.order(t)
		if err == nil && after < before { // the last call of the Python app may still have been running
			return fmt.Errorf("the order was %d before both apps ended, and is %d now", before, after)
		}
		return err
	})
	t.Logf("order %d survived the restart", before)
	c.kubectl(t, "scale", "deployment/pythonapp", "--replicas=1")
	c.waitForPod(t, "app=python", "2/2")
	c.waitForOrders(t)
}

func commands(t *testing.T, c cluster) {
	list := c.dapr(t, "list", "-k")
	require.Regexp(t, `default\s+nodeapp\s+3000\s`, list)
	require.Regexp(t, `default\s+pythonapp\s`, list)
	logs := c.dapr(t, "logs", "-k", "-a", "nodeapp", "--tail", "5")
	require.Contains(t, logs, "Fetched logs")
	require.Contains(t, c.daprFails(t, "logs", "-k", "-a", "nodeap"), `did you mean "nodeapp"?`)
	require.Contains(t, c.dapr(t, "components", "-k", "-o", "yaml"), "secretKeyRef")
	c.dapr(t, "jobs", "-k")
	require.Empty(t, c.kubectl(t, "get", "namespace", deniedNamespace, "--ignore-not-found"))
	manifest, err := filepath.Abs(sample("node"))
	require.NoError(t, err)
	require.Contains(t, c.dapr(t, "inject", "--enable-mtls=false", manifest), "dapr-api."+controlPlane+".svc")
	certs := filepath.Join(t.TempDir(), "certs")
	c.dapr(t, "scheduler", "export", "-k", "-o", filepath.Join(t.TempDir(), "jobs.backup"))
	c.dapr(t, "mtls", "export", "--out", certs)
	for _, file := range []string{"ca.crt", "issuer.crt", "issuer.key"} {
		require.FileExists(t, filepath.Join(certs, file))
	}
}

// sidecarRefusesStrangers calls the Node app's sidecar over the network without a
// certificate.
func sidecarRefusesStrangers(t *testing.T, c cluster) {
	node := c.waitForPod(t, "app=node", "2/2").Status.PodIP
	c.startProbe(t)
	defer c.endProbe(t)
	require.Equal(t, "status 200\n", c.probe(t, "call", "itself", "probe", "GET order", node+":50002"))
	c.probeIsRefused(t, "error reading server preface", "call", "plaintext", "probe", "GET order", node+":50002")
	c.probeIsRefused(t, "remote error: tls: ", "call", "nobody", "probe", "GET order", node+":50002")
	// The ports for the app itself listen only on localhost.
	for _, port := range []string{"3500", "50001"} {
		_, err := c.get(t, "http://"+node+":"+port+"/v1.0/healthz")
		require.ErrorContains(t, err, "connection refused", "port %s", port)
	}
}

// deniedMethod deploys the Node app with an access control policy, and removes the
// policy again.
func deniedMethod(t *testing.T, c cluster) {
	original := sample("node")
	manifest, err := os.ReadFile(original)
	require.NoError(t, err)
	guarded := filepath.Join(t.TempDir(), "node.yaml")
	const enabled = `dapr.io/enabled: "true"`
	text := strings.Replace(string(manifest), enabled, enabled+"\n        dapr.io/config: guarded", 1)
	require.NoError(t, os.WriteFile(guarded, []byte(text), 0o600))

	c.kubectl(t, "apply", "-f", "testdata/guarded.yaml")
	c.kubectl(t, "apply", "-f", guarded)
	c.kubectl(t, "rollout", "status", "deployment/nodeapp", "--timeout=120s")
	eventually.NoError(t, time.Minute, func() error {
		log := c.kubectl(t, "logs", "-l", "app=python", "-c", "python", "--tail=1")
		if !strings.Contains(log, "was refused: 403") {
			return fmt.Errorf("the Python app says: %s", log)
		}
		t.Log(log)
		return nil
	})
	require.Contains(t, c.dapr(t, "configurations", "-k"), "guarded")

	c.kubectl(t, "apply", "-f", original)
	c.kubectl(t, "rollout", "status", "deployment/nodeapp", "--timeout=120s")
	c.waitForPod(t, "app=node", "2/2")
	c.waitForOrders(t)
}

// withoutFailures runs do while the two apps and a third one call each other. No call
// may fail.
func withoutFailures(t *testing.T, c cluster, do func(*testing.T, cluster)) {
	l := c.startLoad(t)
	python := c.waitForPod(t, "app=python", "2/2").Metadata.Name
	node := c.waitForPod(t, "app=node", "2/2").Metadata.Name
	var begin int
	eventually.NoError(t, time.Minute, func() (err error) { begin, err = c.order(t); return err })
	since := time.Now().UTC().Format(time.RFC3339)

	l.during(t, func() { do(t, c) })

	end := c.waitForOrders(t)
	require.Greater(t, end, begin)
	require.Equal(t, python, c.waitForPod(t, "app=python", "2/2").Metadata.Name, "the pod is the same")
	require.Equal(t, node, c.waitForPod(t, "app=node", "2/2").Metadata.Name, "the pod is the same")
	log := c.kubectl(t, "logs", python, "-c", "python", "--since-time="+since)
	sent := strings.Count(log, "Sent order ")
	require.Equal(t, len(strings.Split(log, "\n")), sent, "a call has failed:\n%s", log)
	require.Greater(t, sent, 3)
	t.Logf("%d orders sent meanwhile, none lost", sent)
}

func renew(t *testing.T, c cluster) {
	c.dapr(t, "mtls", "renew-certificate", "-k", "--valid-until", "100", "--restart")
	require.Regexp(t, `expires in 2\d\d\d hours`, c.dapr(t, "mtls", "expiry"))

	status(t, c)
}

func userErrors(t *testing.T, c cluster) {
	require.Contains(t, c.daprFails(t, "init", "-k"), "is already installed in the namespace "+controlPlane)

	out, err := c.tryKubectl(t, "apply", "-f", "testdata/badid.yaml")
	t.Log(out)
	require.Error(t, err)
	require.Contains(t, out, `dapr.io/app-id "my.app" must not contain a dot`)

	c.kubectl(t, "apply", "-f", "testdata/lost.yaml")
	eventually.NoError(t, time.Minute, func() error {
		log, err := c.tryKubectl(t, "logs", "lost", "-c", "daprd")
		if err != nil || !strings.Contains(log, "lostsecret") || !strings.Contains(log, "no-such-secret") {
			return fmt.Errorf("the log of the sidecar does not name the component and the secret: %s (%w)", log, err)
		}
		for line := range strings.Lines(log) {
			if strings.Contains(line, "no-such-secret") {
				t.Log(line)
			}
		}
		return nil
	})
	injector := c.kubectl(t, "logs", "-n", controlPlane, "-l", "app=dapr-sidecar-injector", "--tail=-1")
	require.Contains(t, injector, `annotation dapr.io/sidecar-cpu-limit \"much\" is ignored: must be a Kubernetes quantity`)
	c.kubectl(t, "delete", "-f", "testdata/lost.yaml")
}

func uninstall(t *testing.T, c cluster) {
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	require.NotContains(t, c.kubectl(t, "get", "customresourcedefinitions", "-o", "name"), "dapr.io")
	c.nothingLeft(t)
	require.Contains(t, c.daprFails(t, "status", "-k"), `run "dapr init -k"`)
}

// nothingLeft checks that nothing of an installation remains, except the
// CustomResourceDefinitions and the apps' Services.
func (c cluster) nothingLeft(t *testing.T) {
	t.Helper()
	require.NotContains(t, c.kubectl(t, "get", "mutatingwebhookconfigurations,validatingwebhookconfigurations,clusterroles,clusterrolebindings,priorityclasses", "-o", "name"), "dapr")
	require.NotContains(t, c.kubectl(t, "get", "roles,rolebindings,secrets,configmaps,leases,deployments,statefulsets,persistentvolumeclaims", "-A", "-o", "name"), "dapr")
	out, err := c.tryKubectl(t, "get", "namespace", controlPlane)
	require.Error(t, err, out)
}
