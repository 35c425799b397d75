package run

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubetest"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

const (
	deployments = "/apis/apps/v1/namespaces/default/deployments/"
	pods        = "/api/v1/namespaces/default/pods/"
)

// ready makes a Deployment's pod at once, with a sidecar when the Deployment
// asks for one.
func ready(o *unstructured.Unstructured, add func(string, *unstructured.Unstructured)) {
	if o.GetKind() != "Deployment" {
		return
	}
	_ = unstructured.SetNestedMap(o.Object, map[string]any{"replicas": int64(1), "updatedReplicas": int64(1), "availableReplicas": int64(1)}, "status")
	pod := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Pod", "spec": map[string]any{"containers": []any{
		map[string]any{"name": o.GetName()},
		map[string]any{"name": "daprd", "args": []any{"/daprd", "--app-id", o.GetName()}},
	}}}}
	pod.SetName(o.GetName() + "-1")
	pod.SetNamespace(o.GetNamespace())
	add("/api/v1/namespaces/"+o.GetNamespace()+"/pods/"+pod.GetName(), pod)
}

// screen is what somebody sees; it is written and read at one time.
type screen struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *screen) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

func runFile(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, app := range []string{"node", "python"} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, app), 0o755))
	}
	text := "version: 1\napps:\n- {appDirPath: node, appPort: 3000, containerImage: r/node:1, createService: true}\n- {appDirPath: python, containerImage: r/python:1}\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "dapr.yaml"), []byte(text), 0o600))
	return dir
}

// start runs the command. stop is Ctrl-C, and ended gives what it returns.
func start(t *testing.T, server *kubetest.Server, args ...string) (out *screen, stop func(), ended <-chan error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	streams, _, _, _ := iostreams.Test()
	out = &screen{}
	streams.Out, streams.ErrOut = out, out
	cmd := NewCmdRun(cmdutil.NewFactory(cmdutil.Env{"KUBECONFIG=" + server.Kubeconfig}, streams))
	cmd.SetArgs(args)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	result := make(chan error, 1)
	go func() { result <- cmd.ExecuteContext(ctx) }()
	t.Cleanup(cancel)
	return out, cancel, result
}

func TestRunInACluster(t *testing.T) {
	server := kubetest.New(t, "/apis/dapr.io/v1alpha1/namespaces/default/configurations/appconfig")
	server.Applied, server.Log = ready, "first\nsecond\n"
	dir := runFile(t)
	out, stop, ended := start(t, server, "-k", "-f", dir)
	for _, line := range []string{"== APP - node == second\n", "== APP - python == second\n", "You're up and running!"} {
		require.Eventually(t, func() bool { return strings.Contains(out.String(), line) }, 30*time.Second, 10*time.Millisecond, "%s", out)
	}
	require.Subset(t, server.Paths(), []string{deployments + "node", deployments + "python", "/api/v1/namespaces/default/services/node"})
	text, err := os.ReadFile(filepath.Join(dir, "node", ".dapr", "deploy", "deployment.yaml"))
	require.NoError(t, err)
	require.Contains(t, string(text), "dapr.io/config: appconfig\n")

	stop()
	require.NoError(t, <-ended, "the end was asked for")
	require.Equal(t, []string{pods + "node-1", pods + "python-1", "/apis/dapr.io/v1alpha1/namespaces/default/configurations/appconfig"}, server.Paths(),
		"what was made is gone; its pods are the cluster's affair")
	require.Contains(t, out.String(), "✅  Stopping the apps\n")
}

func TestRunInANamespace(t *testing.T) {
	const configuration = "/apis/dapr.io/v1alpha1/namespaces/shop/configurations/appconfig"
	server := kubetest.New(t, configuration)
	server.Applied, server.Log = ready, "line\n"
	dir := runFile(t)
	out, stop, ended := start(t, server, "-k", "-f", dir, "-n", "shop")
	require.Eventually(t, func() bool { return strings.Contains(out.String(), "== APP - python == line\n") }, 30*time.Second, 10*time.Millisecond, "%s", out)
	require.Subset(t, server.Paths(), []string{"/apis/apps/v1/namespaces/shop/deployments/node", "/api/v1/namespaces/shop/services/node"})
	text, err := os.ReadFile(filepath.Join(dir, "node", ".dapr", "deploy", "deployment.yaml"))
	require.NoError(t, err)
	require.Contains(t, string(text), "namespace: shop\n", "dapr stop reads it")
	require.Contains(t, string(text), "dapr.io/config: appconfig\n")
	stop()
	require.NoError(t, <-ended)
	require.Equal(t, []string{"/api/v1/namespaces/shop/pods/node-1", "/api/v1/namespaces/shop/pods/python-1", configuration}, server.Paths())
}

func TestOnlyTheCommandLineChoosesTheNamespace(t *testing.T) {
	got, err := parse(t, "-k -f .", "DAPR_NAMESPACE=web")
	require.NoError(t, err)
	require.Equal(t, "default", got.namespace)
	require.Equal(t, []string{"The apps run in the namespace default. To run them in web, add --namespace to the command line"}, got.warnings)

	for _, name := range []string{"", "Shop", "a/b"} {
		_, err = parse(t, "-k -f . --namespace="+name)
		require.ErrorContains(t, err, "is not a valid name")
	}
}

func TestARunInAClusterKeepsWhatItDidNotCreate(t *testing.T) {
	server := kubetest.New(t, deployments+"python")
	server.Applied = ready
	_, _, ended := start(t, server, "-k", "-f", runFile(t))
	require.ErrorContains(t, <-ended, `start the app python: the cluster already has a Deployment python in the namespace default, which "dapr run" did not create`)
	require.Equal(t, []string{pods + "node-1", deployments + "python"}, server.Paths())
}

func TestARunInAClusterOutlivesALostConnection(t *testing.T) {
	server := kubetest.New(t)
	server.Applied, server.Log = ready, "line\n"
	out, stop, ended := start(t, server, "-k", "-f", runFile(t))
	shown := func(times int) func() bool {
		return func() bool { return strings.Count(out.String(), "== APP - node == line\n") == times }
	}
	require.Eventually(t, shown(1), 30*time.Second, 10*time.Millisecond, "%s", out)
	server.CloseConnections()
	require.Eventually(t, shown(2), 30*time.Second, 10*time.Millisecond, "%s", out)
	require.Contains(t, server.Paths(), deployments+"node")
	stop()
	require.NoError(t, <-ended)
}

func TestARunInAClusterEndsWithItsPods(t *testing.T) {
	server := kubetest.New(t)
	server.Applied = ready
	out, _, ended := start(t, server, "-k", "-f", runFile(t))
	require.Eventually(t, func() bool { return strings.Contains(out.String(), "You're up and running!") }, 30*time.Second, 10*time.Millisecond)
	server.Remove(pods + "node-1")
	server.Remove(pods + "python-1")
	require.NoError(t, <-ended)
	require.Contains(t, out.String(), "✅  Stopping the apps\n")
	require.Empty(t, server.Paths())
}

func TestARunInAClusterThatDoesNotStart(t *testing.T) {
	server := kubetest.New(t)
	server.Applied = func(o *unstructured.Unstructured, add func(string, *unstructured.Unstructured)) {
		ready(o, func(string, *unstructured.Unstructured) {}) // a pod, but without a sidecar
	}
	_, _, ended := start(t, server, "-k", "-f", runFile(t))
	err := <-ended
	require.ErrorContains(t, err, `start the app node: no pod in the namespace default has a sidecar`)
	require.ErrorContains(t, err, `check the control plane with "dapr status -k"`)
	require.Empty(t, server.Paths(), "what was made before is gone")
}

func TestARunInAClusterDoesNotWaitForAnImageThatCannotCome(t *testing.T) {
	for reason, want := range map[string]string{
		"ErrImageNeverPull": "the image r/node:1 is not on the node, and its pull policy is Never",
		"InvalidImageName":  `"r/node:1" is not a valid image name`,
	} {
		server := kubetest.New(t)
		server.Applied = func(_ *unstructured.Unstructured, add func(string, *unstructured.Unstructured)) {
			for name, image := range map[string]string{"node-1": "r/node:1", "node-old": "r/node:0"} {
				pod := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Pod", "status": map[string]any{"containerStatuses": []any{
					map[string]any{"name": "node", "image": image, "state": map[string]any{"waiting": map[string]any{"reason": reason}}},
				}}}}
				pod.SetName(name)
				pod.SetLabels(map[string]string{"app": "node"})
				add(pods+name, pod)
			}
		}
		_, _, ended := start(t, server, "-k", "-f", runFile(t))
		require.EqualError(t, <-ended, "start the app node: pod node-1: "+want)
		require.Equal(t, []string{pods + "node-1", pods + "node-old"}, server.Paths())
	}
}

func TestARunInAClusterEndsAtAFailedPull(t *testing.T) {
	for _, tt := range []struct{ image, reason, message, advice string }{
		{"r/node:1", "ErrImagePull", "r/node:1: not found", "check containerImage"},
		{"r/node:1", "ImagePullBackOff", "lookup r: no such host", "check containerImage"},
		{"r/node:1", "ErrImagePull", "401 Unauthorized", "if the image exists, create a pull Secret for its registry in the namespace default"},
		{"r/dapr:1", "ErrImagePull", "401 Unauthorized", "if the image exists, create a pull Secret"},
		{"r/dapr:1", "ErrImagePull", "manifest unknown", "it is not the app's image"},
	} {
		server := kubetest.New(t)
		server.Applied = func(_ *unstructured.Unstructured, add func(string, *unstructured.Unstructured)) {
			pod := &unstructured.Unstructured{Object: map[string]any{
				"apiVersion": "v1", "kind": "Pod", "spec": map[string]any{"containers": []any{map[string]any{"image": "r/node:1"}}},
				"status": map[string]any{"containerStatuses": []any{
					map[string]any{"image": tt.image, "state": map[string]any{"waiting": map[string]any{"reason": tt.reason, "message": tt.message}}},
				}},
			}}
			pod.SetName("node-1")
			pod.SetLabels(map[string]string{"app": "node"})
			add(pods+"node-1", pod)
		}
		_, _, ended := start(t, server, "-k", "-f", runFile(t))
		require.ErrorContains(t, <-ended, "start the app node: pod node-1: the image "+tt.image+" cannot be pulled: "+tt.message+"; "+tt.advice)
		require.Equal(t, []string{pods + "node-1"}, server.Paths())
	}
}

func TestWhatRunInAClusterNeeds(t *testing.T) {
	server := kubetest.New(t)
	dir := runFile(t)
	without := filepath.Join(dir, "without.yaml")
	require.NoError(t, os.WriteFile(without, []byte("version: 1\napps: [{appDirPath: node}]\n"), 0o600))
	for line, want := range map[string]string{
		"-k":               "--kubernetes needs --run-file, the file that names the apps",
		"-k -f none.yaml":  "there is no run file none.yaml",
		"-k -f " + without: "run file " + without + ": apps[0].containerImage is missing",
	} {
		_, _, ended := start(t, server, strings.Fields(line)...)
		require.ErrorContains(t, <-ended, want, line)
	}
	require.Empty(t, server.Paths())
}
