//go:build kubernetes

// Package kubernetes tests Dapr in a real cluster with the dapr command,
// kubectl, and apps in two languages. "make test-kubernetes" starts the cluster and
// runs the tests.
package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// The cluster denies writes in deniedNamespace, as AKS Automatic does, so "dapr init -k" installs into controlPlane.
const (
	deniedNamespace = "dapr-system"
	controlPlane    = "dapr-control-plane"
	denial          = "Modification of resources in managed system namespaces is not allowed"
)

// cluster is the cluster started by test/cluster/run.sh.
type cluster struct {
	// cli is the path of the dapr command.
	cli string
	// bin contains the cluster's programs, and dir its state.
	bin, dir string
	// home is the home directory, and the working directory of the dapr command.
	home string
	env  []string
}

func startedCluster(t testing.TB) cluster {
	t.Helper()
	c := cluster{bin: os.Getenv("KONE_BIN"), dir: os.Getenv("KONE_DIR"), cli: os.Getenv("DAPR")}
	require.NotEmpty(t, c.dir, "no cluster: run make test-kubernetes")
	if c.cli == "" {
		c.cli = filepath.Join("..", "..", "bin", "dapr")
	}
	path, err := filepath.Abs(c.cli)
	require.NoError(t, err)
	c.cli = path
	require.FileExists(t, c.cli, "make build")
	c.home = t.TempDir()
	c.env = []string{
		"HOME=" + c.home, "PATH=" + os.Getenv("PATH"), "KUBECONFIG=" + filepath.Join(c.dir, "kubeconfig"),
		// With WebSockets kubectl loses output that is printed before it has opened the
		// stream.
		"KUBECTL_REMOTE_COMMAND_WEBSOCKETS=false",
	}
	return c
}

// step is a part of a test that needs the steps before it.
type step struct {
	name string
	do   func(*testing.T, cluster)
	// optional steps may fail without ending the test.
	optional bool
}

// runSteps runs the steps in order, and stops at the first that fails.
func (c cluster) runSteps(t *testing.T, steps []step) {
	t.Helper()
	for _, s := range steps {
		if !t.Run(s.name, func(t *testing.T) { s.do(t, c) }) && !s.optional {
			c.logState(t)
			t.Fatalf("stopped at the step %q", s.name)
		}
	}
}

// logState logs what explains a failure: pods, events and logs.
func (c cluster) logState(t *testing.T) {
	t.Helper()
	for _, args := range [][]string{
		{"get", "pods", "-A", "-o", "wide"},
		{"get", "events", "-A", "--field-selector=type=Warning", "--sort-by=.lastTimestamp"},
		{"logs", "-n", controlPlane, "-l", "app.kubernetes.io/part-of=dapr", "--tail=30", "--prefix"},
		{"logs", "-l", "dapr.io/sidecar-injected=true", "-c", "daprd", "--tail=30", "--prefix"},
	} {
		out, _ := c.tryKubectl(t, args...)
		t.Logf("$ kubectl %s\n%s", strings.Join(args, " "), out)
	}
}

// run runs a program and returns its output. The error is not nil when the program
// failed.
func (c cluster) run(t testing.TB, program string, args ...string) (out string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = c.env
	if program == c.cli {
		cmd.Dir = c.home
	}
	var b bytes.Buffer
	cmd.Stdout, cmd.Stderr = &b, &b
	err = cmd.Run()
	return b.String(), err
}

// dapr runs a dapr command, which must succeed, and returns its output.
func (c cluster) dapr(t testing.TB, args ...string) string {
	t.Helper()
	out, err := c.run(t, c.cli, args...)
	t.Logf("$ dapr %s\n%s", strings.Join(args, " "), out)
	require.NoError(t, err, "dapr %s\n%s", strings.Join(args, " "), out)
	return out
}

// daprFails runs a dapr command, which must fail, and returns its output.
func (c cluster) daprFails(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.run(t, c.cli, args...)
	t.Logf("$ dapr %s\n%s", strings.Join(args, " "), out)
	require.Error(t, err, "dapr %s\n%s", strings.Join(args, " "), out)
	return out
}

func (c cluster) tryKubectl(t testing.TB, args ...string) (string, error) {
	t.Helper()
	return c.run(t, filepath.Join(c.bin, "kubectl"), args...)
}

func (c cluster) kubectl(t testing.TB, args ...string) string {
	t.Helper()
	out, err := c.tryKubectl(t, args...)
	require.NoError(t, err, "kubectl %s\n%s", strings.Join(args, " "), out)
	return strings.TrimSpace(out)
}

// get sends a GET request from the node, and returns the body of the response.
func (c cluster) get(t *testing.T, url string) (string, error) {
	t.Helper()
	out, err := c.run(t, filepath.Join(c.dir, "in-node"), filepath.Join(c.bin, "testapp"), "get", url)
	body, ok := strings.CutPrefix(out, "200 OK ")
	if err != nil || !ok {
		return "", fmt.Errorf("GET %s: %s", url, strings.TrimSpace(out))
	}
	return body, nil
}

// load imports an image archive into the first node.
func (c cluster) load(t testing.TB, archive string) {
	t.Helper()
	out, err := c.run(t, filepath.Join(c.dir, "in-node"), "ctr", "-a", "/run/containerd/containerd.sock", "-n", "k8s.io", "images", "import", archive)
	require.NoError(t, err, out)
	t.Log(strings.TrimSpace(out))
}

// runtimeImage returns the name of today's image of Dapr, if the node has it.
func (c cluster) runtimeImage(t testing.TB) string {
	t.Helper()
	for name := range strings.FieldsSeq(c.images(t)) {
		if strings.Contains(name, "/dapr:") && !strings.Contains(name, previousVersion) {
			return name
		}
	}
	return ""
}

// loadRuntime imports Dapr's image into the node.
func (c cluster) loadRuntime(t testing.TB) {
	t.Helper()
	if c.runtimeImage(t) != "" {
		return // another test has loaded it
	}
	archive := filepath.Join(t.TempDir(), "dapr.tar")
	c.dapr(t, "image", "save", archive)
	c.load(t, archive)
}

// pod holds the fields of a pod that the tests read.
type pod struct {
	Metadata struct {
		Name, UID         string
		DeletionTimestamp string
	}
	Spec struct {
		NodeName       string
		InitContainers []struct{ Name, Image, RestartPolicy string }
	}
	Status struct {
		PodIP                                    string
		ContainerStatuses, InitContainerStatuses []containerStatus
	}
}

type containerStatus struct {
	Name         string
	Ready        bool
	RestartCount int
	State        json.RawMessage
}

// containers returns the containers that kubectl counts: the normal ones and native sidecars.
func (p pod) containers() []containerStatus {
	all := slices.Clone(p.Status.ContainerStatuses)
	for _, s := range p.Status.InitContainerStatuses {
		for _, c := range p.Spec.InitContainers {
			if c.Name == s.Name && c.RestartPolicy == "Always" {
				all = append(all, s)
			}
		}
	}
	return all
}

// sidecarImage returns the image of the native sidecar, or nothing if the pod has none.
func (p pod) sidecarImage() string {
	for _, c := range p.Spec.InitContainers {
		if c.Name == "daprd" {
			return c.Image
		}
	}
	return ""
}

// ready returns the ready and the total number of containers, such as "2/2".
func (p pod) ready() string {
	ready := 0
	for _, s := range p.containers() {
		if s.Ready {
			ready++
		}
	}
	return fmt.Sprintf("%d/%d", ready, len(p.containers()))
}

// pods returns the pods in the namespace default that have a label and are not being
// deleted.
func (c cluster) pods(t *testing.T, selector string) []pod {
	t.Helper()
	return c.podsIn(t, "default", selector)
}

// podsIn is like pods, for any namespace.
func (c cluster) podsIn(t *testing.T, namespace, selector string) []pod {
	t.Helper()
	var list struct{ Items []pod }
	require.NoError(t, json.Unmarshal([]byte(c.kubectl(t, "get", "pods", "-n", namespace, "-l", selector, "-o", "json")), &list))
	var alive []pod
	for _, p := range list.Items {
		if p.Metadata.DeletionTimestamp == "" {
			alive = append(alive, p)
		}
	}
	return alive
}

// waitForPod waits until exactly one pod has the label, and its containers are ready,
// such as "2/2".
func (c cluster) waitForPod(t *testing.T, selector, ready string) pod {
	t.Helper()
	var found pod
	defer func() {
		if t.Failed() {
			t.Log(c.explain(t, found))
		}
	}()
	eventually.NoError(t, 90*time.Second, func() error {
		all := c.pods(t, selector)
		if len(all) != 1 {
			return fmt.Errorf("%d pods with %s", len(all), selector)
		}
		if found = all[0]; found.ready() != ready {
			return fmt.Errorf("%s is %s", found.Metadata.Name, found.ready())
		}
		return nil
	})
	return found
}

// explain returns the state and the last log lines of each container.
func (c cluster) explain(t *testing.T, p pod) string {
	t.Helper()
	var b strings.Builder
	for _, s := range p.containers() {
		fmt.Fprintf(&b, "\n%s: %s", s.Name, s.State)
		log, _ := c.tryKubectl(t, "logs", p.Metadata.Name, "-c", s.Name, "--tail=8")
		fmt.Fprintf(&b, "\n%s", log)
	}
	return b.String()
}

// waitForInjector waits until a new pod would get a sidecar. The API server reaches an injector
// only some time after it is ready, when kube-proxy has noticed.
func (c cluster) waitForInjector(t testing.TB) {
	t.Helper()
	eventually.NoError(t, time.Minute, func() error {
		out, err := c.tryKubectl(t, "create", "--dry-run=server", "-f", "testdata/trial.yaml", "-o", "yaml")
		if err != nil || !strings.Contains(out, "name: daprd\n") {
			return fmt.Errorf("a new pod gets no sidecar: %s", out)
		}
		return nil
	})
}
