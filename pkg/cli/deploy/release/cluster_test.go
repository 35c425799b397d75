package release

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// admitWith asks a cluster that adds no sidecar, and responds with a warning.
func admitWith(t *testing.T, warning string) error {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Warning", fmt.Sprintf("299 - %q", warning))
		fmt.Fprint(w, `{"apiVersion": "v1", "kind": "Pod"}`)
	}))
	defer server.Close()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	text := fmt.Sprintf("{current-context: a, contexts: [{name: a, context: {cluster: a}}], clusters: [{name: a, cluster: {server: %q}}]}", server.URL)
	require.NoError(t, os.WriteFile(kubeconfig, []byte("---\n"+text), 0o600))
	cluster, err := kubernetes.Connect(kubernetes.Options{Kubeconfig: kubeconfig})
	require.NoError(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	d := &Deployment{Release: &Release{Cluster: cluster, Namespace: "shop"}}
	_, err = d.admit(ctx, &unstructured.Unstructured{Object: map[string]any{"metadata": map[string]any{"name": "orders"}}})
	return err
}

func TestAUserWhosePodsGetNoSidecarMayDeploy(t *testing.T) {
	require.NoError(t, admitWith(t, inject.NoSidecar+"alice is not in the group system:masters"))
	require.ErrorContains(t, admitWith(t, "something else"), "cannot run the pods of the app orders")
}
