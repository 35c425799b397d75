package root

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestATerminatingPodFailsNoListing(t *testing.T) {
	serve := func(handler http.HandlerFunc) string {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	ports := map[string]string{
		"new:3500": serve(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") }),
		"old:3500": serve(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }),
	}
	healthy := appPod("default", "new", "--app-id", "shop")
	broken := appPod("default", "old", "--app-id", "shop")
	terminating := broken.DeepCopy()
	terminating.DeletionTimestamp = new(metav1.Now())
	for _, command := range []string{"actor", "topics"} {
		list := func(pods ...*corev1.Pod) string { return withPods(t, ports, pods...).types(command, "list", "-k") }
		require.NotRegexp(t, `\(old\)|exit code`, list(healthy, terminating))
		require.Contains(t, list(healthy, broken), "app shop (old)")
		require.Contains(t, list(terminating), "the pod is terminating", "an empty list would be a guess")
	}
}
