package joinpods

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
)

var pod = join.Sidecar{Name: "shop-1", ID: "1"}

func TestResetReplacesTheForwardOfOnePod(t *testing.T) {
	f := &forwards{through: access{client: new(kubernetes.Client)}}
	defer f.closeAll()
	other := join.Sidecar{Name: "shop-2", ID: "2"}
	first, kept := f.get(pod), f.get(other)
	f.Reset(pod)
	require.NotSame(t, first, f.get(pod))
	require.Same(t, kept, f.get(other))
	_, err := first.Dial(t.Context(), portforward.SidecarPort)
	require.ErrorIs(t, err, net.ErrClosed)
}

func TestOnlyAForbiddenPortForwardIsPermanent(t *testing.T) {
	for status, permanent := range map[int]bool{http.StatusForbidden: true, http.StatusServiceUnavailable: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","message":"refused","code":%d}`, status)
		}))
		t.Cleanup(server.Close)
		kubeconfig := filepath.Join(t.TempDir(), "config")
		require.NoError(t, clientcmd.WriteToFile(api.Config{
			Clusters: map[string]*api.Cluster{"c": {Server: server.URL}}, Contexts: map[string]*api.Context{"c": {Cluster: "c"}}, CurrentContext: "c",
		}, kubeconfig))
		client, err := kubernetes.Connect(kubernetes.Options{Kubeconfig: kubeconfig, Getenv: func(string) string { return "" }})
		require.NoError(t, err)

		_, err = New(client, Options{AppID: "shop"}).Dial(t.Context(), pod, portforward.SidecarPort)
		require.ErrorContains(t, err, "refused")
		require.Equal(t, permanent, errors.Is(err, join.ErrPermanent), "%d: %v", status, err)
	}
}
