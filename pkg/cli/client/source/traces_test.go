package source

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/dynamic"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
)

func TestZipkinAt(t *testing.T) {
	for address, want := range map[string]service{
		"http://zipkin:9411/api/v2/spans":                      {"http", "zipkin", "shop", "9411", "/api/v2/"},
		"https://z.tracing.svc.cluster.local/sub/api/v2/spans": {"https", "z", "tracing", "443", "/sub/api/v2/"},
	} {
		got, ok := zipkinAt(address, "shop")
		require.True(t, ok, address)
		require.Equal(t, want, got)
	}
	for _, address := range []string{"", "http://localhost:9411/api/v2/spans", "http://10.0.0.1/api/v2/spans", "https://zipkin.example.com/api/v2/spans"} {
		_, ok := zipkinAt(address, "shop")
		require.False(t, ok, address)
	}
}

// withZipkin returns a cluster that has Zipkin at port 80 of a Service, and a Configuration for each address.
func withZipkin(t *testing.T, addresses ...string) Source {
	t.Helper()
	var items []string
	for i, address := range addresses {
		items = append(items, fmt.Sprintf(`{"metadata": {"name": "c%d"}, "spec": {"tracing": {"zipkin": {"endpointAddress": %q}}}}`, i, address))
	}
	api := http.NewServeMux()
	api.HandleFunc("/apis/dapr.io/v1alpha1/namespaces/shop/configurations", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"apiVersion": "dapr.io/v1alpha1", "kind": "ConfigurationList", "items": [%s]}`, strings.Join(items, ","))
	})
	api.HandleFunc("/api/v1/namespaces/tracing/services/http:zipkin:80/proxy/api/v2/traces", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `[[{"name": "span of %s"}]]`, r.FormValue("serviceName"))
	})
	api.HandleFunc("/api/v1/namespaces/shop/pods", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		pod := ""
		if r.FormValue("labelSelector") == kubernetes.TraceStoreLabel+"=shop-traces" {
			pod = `{"metadata": {"name": "shop-traces-1"}, "status": {"phase": "Pending"}}`
		}
		fmt.Fprintf(w, `{"apiVersion": "v1", "kind": "PodList", "items": [%s]}`, pod)
	})
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	config := &rest.Config{Host: server.URL}
	return Source{Namespace: "shop", Cluster: &kubernetes.Client{Clientset: clientset.NewForConfigOrDie(config), Dynamic: dynamic.NewForConfigOrDie(config)}}
}

func TestTracesOfAClusterComeFromItsZipkin(t *testing.T) {
	const outside = "http://localhost:9411/api/v2/spans"
	for _, host := range []string{"zipkin.tracing:80", "zipkin.tracing"} {
		t.Run(host, func(t *testing.T) {
			traces, err := withZipkin(t, outside, "http://"+host+"/api/v2/spans").Place().Traces(t.Context(), local.TraceQuery{AppID: "cart"})
			require.NoError(t, err)
			require.Len(t, traces, 1)
			require.Equal(t, "span of cart", traces[0][0].Name)
		})
	}
	_, err := withZipkin(t, outside).Place().TracedApps(t.Context())
	require.ErrorIs(t, err, ErrNoZipkin)
	_, err = withZipkin(t, "http://gone:9411/api/v2/spans").Place().Trace(t.Context(), "ab")
	require.ErrorContains(t, err, "the Service shop/gone, which the Configuration c0 names")
}

func TestATraceStoreThatIsDownSaysSo(t *testing.T) {
	_, err := withZipkin(t, "http://shop-traces:9411/api/v2/spans").Place().TracedApps(t.Context())
	require.ErrorContains(t, err, `its pod is Pending; "kubectl describe pod -n shop shop-traces-1" says why`)
}

func TestReadStore(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v2/services" {
			http.Error(w, "there is no trace with this id", http.StatusNotFound)
			return
		}
		fmt.Fprint(w, `["cart"]`)
	}))
	defer server.Close()
	dial := func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	}
	var ids []string
	require.NoError(t, readStore(t.Context(), dial, "/api/v2/services?", &ids))
	require.Equal(t, []string{"cart"}, ids)
	require.EqualError(t, readStore(t.Context(), dial, "/api/v2/trace/ab?", &ids), "there is no trace with this id")
}
