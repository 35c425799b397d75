package daprd

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestClassesOfFailures(t *testing.T) {
	t.Parallel()
	port := httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch r.URL.Path {
		case "/slow":
			<-r.Context().Done()
		case "/broken":
			w.WriteHeader(http.StatusInternalServerError)
		default:
			http.NotFound(w, r)
		}
	})
	dir, address := t.TempDir(), "http://127.0.0.1:"+port
	for name, text := range map[string]string{"secrets.json": "{}", "key": strings.Repeat("\xff", 32), "damaged.pem": "?"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	s := start(t, "shop", rig.Given{Args: []string{"--app-port", port}, Resources: component("state", "state.sqlite", "connectionString="+filepath.Join(dir, "db")) +
		component("secrets", "secretstores.local.file", "secretsFile="+filepath.Join(dir, "secrets.json")) +
		component("keys", "crypto.dapr.localstorage", "path="+dir) + component("files", "bindings.localstorage", "rootPath="+dir) +
		component("hook", "bindings.http", "url="+address) + component("slow", "bindings.http", "url="+address+"/slow") + `---
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: outside}
spec: {baseUrl: "` + address + `"}
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    timeouts: {short: 10ms}
    retries: {forever: {policy: constant}, never: {maxRetries: 0}}
    circuitBreakers: {DefaultCircuitBreakerPolicy: {trip: consecutiveFailures >= 1, timeout: 1h}}
  targets:
    apps: {outside: {timeout: short}, absent: {retry: never}}
    components: {slow: {outbound: {timeout: short}}, state: {outbound: {retry: forever}}}
`})
	const refused, encrypt = "circuit breaker is open", "/v1.0-alpha1/crypto/keys/encrypt"
	for _, tt := range []struct {
		verb, path, body string
		headers          []string
		second           string // a part of the response to the second call
	}{
		{"GET", "/v1.0/invoke/shop/method/broken", "", nil, refused},
		{"GET", "/v1.0/invoke/shop/method/missing", "", nil, "404 page"},
		{"GET", "/v1.0/invoke/absent/method/orders/{id}", "", nil, refused},
		{"GET", "/v1.0/secrets/secrets/missing", "", nil, "not found"},
		{"POST", "/v1.0/state/state", `[{"key":"a","value":1,"etag":"7"}]`, nil, "etag"},
		{"POST", "/v1.0/state/state?metadata.ttlInSeconds=soon", `[{"key":"a","value":1}]`, nil, "ttlInSeconds"},
		{"POST", "/v1.0/bindings/files", `{"operation":"get","metadata":{"fileName":"missing"}}`, nil, "not found"},
		{"POST", "/v1.0/bindings/files", `{"operation":"delete","metadata":{"fileName":"missing"}}`, nil, "missing"},
		{"POST", "/v1.0/bindings/files", `{"operation":"get"}`, nil, "is a directory"},
		{"POST", "/v1.0/bindings/files", `{"operation":"create","metadata":{"fileName":"` + strings.Repeat("x", 300) + `"}}`, nil, "too long"},
		{"POST", "/v1.0/bindings/hook", `{"operation":"get","metadata":{"path":"50%"}}`, nil, "invalid URL escape"},
		{"POST", "/v1.0/bindings/hook", `{"operation":"get","metadata":{"X-Note":"a\nb"}}`, nil, "invalid header"},
		{"POST", "/v1.0/bindings/hook", `{"operation":"get"}`, nil, "404"},
		{"POST", "/v1.0/bindings/hook", `{"operation":"get","metadata":{"path":"broken"}}`, nil, refused},
		{"PUT", encrypt, "x", []string{"dapr-key-name: missing", "dapr-key-wrap-algorithm: AES"}, "failed to load key"},
		{"PUT", encrypt, "x", []string{"dapr-key-name: key", "dapr-key-wrap-algorithm: RSA"}, "failed to encrypt"},
		{"PUT", encrypt, "x", []string{"dapr-key-name: damaged.pem", "dapr-key-wrap-algorithm: RSA"}, refused},
	} {
		call := func(id string) string {
			return s.Call(tt.verb, strings.ReplaceAll(tt.path, "{id}", id), tt.body, tt.headers...).Body
		}
		assert.NotContains(t, call("1"), refused, tt)
		assert.Contains(t, call("2"), tt.second, tt)
	}

	_, err := s.InvokeService(t.Context(), &runtimev1.InvokeServiceRequest{Id: "outside", Message: &commonv1.InvokeRequest{Method: "slow"}})
	assert.Equal(t, codes.DeadlineExceeded, status.Code(err), err)
	_, err = s.InvokeBinding(t.Context(), &runtimev1.InvokeBindingRequest{Name: "slow", Operation: "get"})
	assert.Equal(t, codes.DeadlineExceeded, status.Code(err), err)
	assert.Len(t, status.Convert(err).Details(), 1, "the error keeps its code")
}
