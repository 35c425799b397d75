package kubernetes

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestSidecarLogsAreFollowed(t *testing.T) {
	asked := make(chan string, 1)
	more := make(chan string)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.URL.Path + "?" + r.URL.RawQuery
		for {
			select {
			case line := <-more:
				_, _ = io.WriteString(w, line)
				w.(http.Flusher).Flush()
			case <-r.Context().Done():
				return
			}
		}
	}))
	defer server.Close()
	c, err := Connect(Options{Kubeconfig: kubeconfig(t, "test", server.URL)})
	require.NoError(t, err)

	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	out, in := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- c.SidecarLogs(ctx, App{Namespace: "shop", Pod: "cart-1"}, in, LogOptions{Follow: true, Tail: 10})
	}()
	require.Equal(t, "/api/v1/namespaces/shop/pods/cart-1/log?container=daprd&follow=true&tailLines=10", <-asked)
	for _, line := range []string{"first\n", "second\n"} {
		more <- line
		got := make([]byte, len(line))
		_, err := io.ReadFull(out, got)
		require.NoError(t, err)
		require.Equal(t, line, string(got), "a line is shown while the log goes on")
	}
	stop()
	require.NoError(t, <-ended, "who stops looking has seen no error")
}

func TestWhySidecarLogsAreNotThere(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.NotContains(t, r.URL.RawQuery, "tailLines", "all lines")
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"BadRequest","code":400,`+
			`"message":"container \"daprd\" in pod \"cart-1\" is waiting to start: ContainerCreating"}`)
	}))
	defer server.Close()
	c, err := Connect(Options{Kubeconfig: kubeconfig(t, "test", server.URL)})
	require.NoError(t, err)
	err = c.SidecarLogs(t.Context(), App{Namespace: "shop", Pod: "cart-1"}, io.Discard, LogOptions{Tail: -1})
	require.EqualError(t, err, `read the log of the pod cart-1: container "daprd" in pod "cart-1" is waiting to start: ContainerCreating`)
}

// A sidecar that restarts has a new container, and with it a new log.
func TestFollowSidecars(t *testing.T) {
	var mu sync.Mutex
	containers := map[string]string{"cart-1": "a", "cart-2": "b"}
	response := http.NewServeMux()
	response.HandleFunc("GET /api/v1/namespaces/shop/pods", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		list := corev1.PodList{}
		for name, id := range containers {
			list.Items = append(list.Items, corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "daprd", Args: []string{"--app-id=cart"}}}},
				Status:     corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "daprd", ContainerID: id}}},
			})
		}
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(list))
	})
	response.HandleFunc("GET /api/v1/namespaces/shop/pods/{pod}/log", func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_, _ = io.WriteString(w, "container "+containers[r.PathValue("pod")]+", tail "+r.FormValue("tailLines")+"\n")
	})
	c, next, stop := followCart(t, response, 5)
	require.ElementsMatch(t, []string{"cart-1: container a, tail 5", "cart-2: container b, tail 5"}, []string{next(), next()})
	mu.Lock()
	containers["cart-1"] = "c"
	mu.Unlock()
	require.Equal(t, "cart-1: container c, tail ", next(), "after a restart, the whole log")
	stop()
	require.ErrorContains(t, c.FollowSidecars(t.Context(), "shop", "car", io.Discard, 5), `did you mean "cart"?`)
}

// A log that ends while its container still runs was cut off, for example by a restart of the
// API server.
func TestFollowSidecarsContinuesAfterALostConnection(t *testing.T) {
	t.Parallel()
	response := http.NewServeMux()
	response.HandleFunc("GET /api/v1/namespaces/shop/pods", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(corev1.PodList{Items: []corev1.Pod{{
			ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "cart-1"},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "daprd", Args: []string{"--app-id=cart"}}}},
			Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{
				Name: "daprd", ContainerID: "a", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
			}}},
		}}}))
	})
	response.HandleFunc("GET /api/v1/namespaces/shop/pods/{pod}/log", func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintln(w, "all:", r.FormValue("sinceTime") == "")
	})
	_, next, stop := followCart(t, response, -1)
	require.Equal(t, "cart-1: all: true", next())
	require.Equal(t, "cart-1: all: false", next())
	stop()
}

// followCart follows the sidecars of the app "cart" through an API server with these responses. next returns
// the next line. stop ends it, which is no error.
func followCart(t *testing.T, response http.Handler, tail int) (c *Client, next func() string, stop func()) {
	t.Helper()
	server := httptest.NewServer(response)
	t.Cleanup(server.Close)
	c, err := Connect(Options{Kubeconfig: kubeconfig(t, "test", server.URL)})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	out, in := io.Pipe()
	ended := make(chan error, 1)
	go func() { ended <- c.FollowSidecars(ctx, "shop", "cart", in, tail) }()
	lines := bufio.NewScanner(out)
	next = func() string {
		t.Helper()
		require.True(t, lines.Scan())
		return lines.Text()
	}
	return c, next, func() {
		t.Helper()
		cancel()
		require.NoError(t, <-ended)
	}
}
