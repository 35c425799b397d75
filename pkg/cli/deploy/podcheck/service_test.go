package podcheck

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

func TestOnlyARefusedConnectionCountsAgainstAService(t *testing.T) {
	const (
		service = "{apiVersion: v1, kind: Service, metadata: {name: orders}}"
		policy  = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: shop-app-orders}}"
		both    = "---\n" + service + "\n---\n" + policy
		refused = "error trying to reach service: dial tcp 10.244.1.7:8080: connect: connection refused"
	)
	for name, c := range map[string]struct {
		manifest, body string
		status         int
		want           bool
	}{
		"a server on 127.0.0.1": {manifest: both, status: http.StatusServiceUnavailable, body: refused, want: true},
		"no Service":            {manifest: "---\n" + policy, status: http.StatusServiceUnavailable, body: refused},
		"the user's policies":   {manifest: "---\n" + service, status: http.StatusServiceUnavailable, body: refused},
		"a response":            {manifest: both, status: http.StatusNotFound},
		"the app's own error":   {manifest: both, status: http.StatusServiceUnavailable, body: "the database: connection refused"},
		"another protocol":      {manifest: both, status: http.StatusServiceUnavailable, body: "error trying to reach service: EOF"},
		"no permission":         {manifest: both, status: http.StatusForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				assert.Equal(t, "/api/v1/namespaces/shop/pods/http:orders-1:8080/proxy"+servicePath, r.URL.Path)
				http.Error(w, c.body, c.status)
			}))
			defer api.Close()
			set, err := clientset.NewForConfig(&rest.Config{Host: api.URL})
			require.NoError(t, err)
			objects, err := kubernetes.DecodeObjects([]byte(c.manifest))
			require.NoError(t, err)
			checker := Checker{Cluster: &kubernetes.Client{Clientset: set}, Namespace: "shop"}
			assert.Equal(t, c.want, checker.refusesService(t.Context(), kubernetes.App{ID: "orders", Pod: "orders-1", Port: "8080"}, objects))
		})
	}
}
