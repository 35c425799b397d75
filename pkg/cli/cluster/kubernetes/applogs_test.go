package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

// kubelet serves pods and their logs. A line is the number of milliseconds at which it was printed.
type kubelet struct {
	mu   sync.Mutex
	pods []corev1.Pod
	// logs has the lines by POD/CONTAINER, which "/previous" follows for the run before the last restart.
	logs map[string][]int
}

func (k *kubelet) client(t *testing.T) *Client {
	t.Helper()
	api := http.NewServeMux()
	api.HandleFunc("GET /api/v1/namespaces/shop/pods", func(w http.ResponseWriter, _ *http.Request) {
		k.mu.Lock()
		defer k.mu.Unlock()
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(corev1.PodList{Items: k.pods}))
	})
	api.HandleFunc("GET /api/v1/namespaces/shop/pods/{pod}/log", func(w http.ResponseWriter, r *http.Request) {
		k.mu.Lock()
		defer k.mu.Unlock()
		assert.Equal(t, "true", r.FormValue("timestamps"))
		name := r.PathValue("pod") + "/" + r.FormValue("container")
		if r.FormValue("previous") == "true" {
			name += "/previous"
		}
		lines, exists := k.logs[name]
		if !exists {
			http.Error(w, "the node is down", http.StatusBadRequest)
		}
		if tail, err := strconv.Atoi(r.FormValue("tailLines")); err == nil {
			lines = lines[max(len(lines)-tail, 0):]
		}
		for _, line := range lines { // All are in one second, so sinceTime leaves out none.
			fmt.Fprintln(w, time.UnixMilli(1e12+int64(line)).UTC().Format(time.RFC3339Nano), line)
		}
	})
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	c, err := Connect(Options{Kubeconfig: kubeconfig(t, "test", server.URL)})
	require.NoError(t, err)
	return c
}

// projectPod returns a pod of "dapr deploy" whose containers run.
func projectPod(name, appID string, containers ...string) (pod corev1.Pod) {
	pod.Namespace = "shop"
	pod.Name = name
	pod.Labels = map[string]string{projectLabel: "shop", nameLabel: appID}
	pod.Annotations = map[string]string{defaultContainer: "app"}
	for _, container := range containers {
		pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: container, Args: []string{"--app-id", appID}})
		pod.Status.ContainerStatuses = append(pod.Status.ContainerStatuses, corev1.ContainerStatus{
			Name: container, ContainerID: name + container, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
		})
	}
	return pod
}

// shopKubelet has two replicas of cart, of which the second is in a crash loop, and a migration.
func shopKubelet() *kubelet {
	crashed := projectPod("cart-2", "cart", "app", "daprd")
	app := &crashed.Status.ContainerStatuses[0]
	app.RestartCount = 3
	app.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
	app.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{ContainerID: app.ContainerID, ExitCode: 137}
	return &kubelet{
		pods: []corev1.Pod{projectPod("cart-1", "cart", "app", "daprd", "mesh"), crashed, projectPod("migrate-1", "migrate", "app")},
		logs: map[string][]int{
			"cart-1/app": {2, 6}, "cart-1/daprd": {1}, "cart-1/mesh": {9},
			"cart-2/app": {3, 5}, "cart-2/app/previous": {3, 5}, "cart-2/daprd": {4}, "migrate-1/app": {0},
		},
	}
}

func describeLine(line LogLine) string {
	if line.OfSidecar {
		return line.Pod + " sidecar " + line.Text
	}
	return line.Pod + " " + line.Text
}

func TestPastLinesOfApps(t *testing.T) {
	k := shopKubelet()
	c := k.client(t)
	past := func(change func(*AppLogs), ids ...string) (lines []string, err error) {
		logs, err := c.FindAppLogs(t.Context(), "shop", ids...)
		require.NoError(t, err)
		require.True(t, logs.IsOfProject())
		logs.Tail = -1
		change(logs)
		found, err := logs.Past(t.Context())
		for _, line := range found {
			lines = append(lines, describeLine(line))
		}
		return lines, err
	}
	for name, c := range map[string]struct {
		change    func(*AppLogs)
		ids, want []string
	}{
		"all":           {func(*AppLogs) {}, []string{"cart"}, []string{"cart-1 sidecar 1", "cart-1 2", "cart-2 3", "cart-2 sidecar 4", "cart-2 5", "cart-1 6"}},
		"the app's":     {func(l *AppLogs) { l.NoSidecar = true }, []string{"cart"}, []string{"cart-1 2", "cart-2 3", "cart-2 5", "cart-1 6"}},
		"one sidecar's": {func(l *AppLogs) { l.NoApp, l.Pod = true, "cart-2" }, []string{"cart"}, []string{"cart-2 sidecar 4"}},
		"the last ones": {func(l *AppLogs) { l.Tail = 2 }, []string{"cart", "migrate"}, []string{"migrate-1 0", "cart-2 5", "cart-1 6"}},
	} {
		lines, err := past(c.change, c.ids...)
		require.NoError(t, err, name)
		assert.Equal(t, c.want, lines, name)
	}

	delete(k.logs, "cart-1/app")
	lines, err := past(func(l *AppLogs) {
		assert.Equal(t, []string{"The container app of the pod cart-2 has exited with code 137 (restarts: 3)"}, l.Notes())
	}, "cart")
	require.ErrorContains(t, err, "read the log of the pod cart-1")
	assert.Len(t, lines, 4, "the other logs are still shown")
}

func TestFollowedLinesComeOnce(t *testing.T) {
	k := shopKubelet()
	logs, err := k.client(t).FindAppLogs(t.Context(), "shop", "cart")
	require.NoError(t, err)
	logs.Tail = 1
	_, err = logs.Past(t.Context())
	require.NoError(t, err)

	k.mu.Lock()
	k.logs["cart-1/app"] = []int{2, 6, 7, 8}
	k.mu.Unlock()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	lines := make(chan string, 100)
	go func() {
		defer close(lines)
		assert.NoError(t, logs.Follow(ctx, func(line LogLine) { lines <- describeLine(line) }, func(err error) { lines <- err.Error() }))
	}()
	require.Equal(t, []string{"cart-1 7", "cart-1 8"}, []string{<-lines, <-lines})

	k.mu.Lock()
	k.pods = append(k.pods, projectPod("cart-3", "cart", "app"))
	k.logs["cart-3/app"] = []int{10, 11}
	k.mu.Unlock()
	require.Equal(t, []string{"cart-3 10", "cart-3 11"}, []string{<-lines, <-lines})
	stop()
	require.Empty(t, <-lines)
}
