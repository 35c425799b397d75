package kubernetes

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/dapr/components-contrib/secretstores"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccount"
	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccounttest"
)

// newStore returns a store that is connected to a fake API server.
func newStore(t *testing.T, h http.HandlerFunc) *Store {
	t.Helper()
	s := &Store{account: serviceaccounttest.New(t, h)}
	require.NoError(t, s.Init(t.Context(), secretstores.Metadata{}))
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func TestNamespaces(t *testing.T) {
	s := newStore(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/api/v1/namespaces/shop/secrets/redis":
			_, _ = w.Write([]byte(`{"metadata":{"name":"redis"},"data":{"password":"aHVudGVyMg=="}}`))
		case "/api/v1/namespaces/other/secrets":
			_, _ = w.Write([]byte(`{"items":[{"metadata":{"name":"a"},"data":{"k":"dg=="}},{"metadata":{"name":"empty"}}]}`))
		default:
			w.WriteHeader(http.StatusForbidden)
			_, _ = w.Write([]byte(`{"kind":"Status","message":"secrets \"no\" is forbidden"}`))
		}
	})

	got, err := s.GetSecret(t.Context(), secretstores.GetSecretRequest{Name: "redis"})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"password": "hunter2"}, got.Data)

	bulk, err := s.BulkGetSecret(t.Context(), secretstores.BulkGetSecretRequest{Metadata: map[string]string{"namespace": "other"}})
	require.NoError(t, err)
	require.Equal(t, map[string]map[string]string{"a": {"k": "v"}, "empty": {}}, bulk.Data)

	_, err = s.GetSecret(t.Context(), secretstores.GetSecretRequest{Name: "no"})
	require.EqualError(t, err, `the API server refused: secrets "no" is forbidden; give the pod's service account a Role that allows "get" on secrets`)
}

func TestInvalidNames(t *testing.T) {
	s := newStore(t, func(http.ResponseWriter, *http.Request) { t.Error("a request was sent") })
	for _, name := range []string{"../../kube-system/secrets/x", "..", "a/b", "a%2fb", "", "A"} {
		_, err := s.GetSecret(t.Context(), secretstores.GetSecretRequest{Name: name})
		require.ErrorContains(t, err, "is not valid in Kubernetes")
		_, err = s.BulkGetSecret(t.Context(), secretstores.BulkGetSecretRequest{Metadata: map[string]string{"namespace": name + "/"}})
		require.ErrorContains(t, err, "is not valid in Kubernetes")
	}
}

func TestOutsideAPod(t *testing.T) {
	s := &Store{account: serviceaccount.Account{LookupEnv: func(string) (string, bool) { return "", false }}}
	require.ErrorContains(t, s.Init(t.Context(), secretstores.Metadata{}), "works only in a pod")
}

// Settings of secretstores.kubernetes: defaultNamespace.
func TestDefaultNamespace(t *testing.T) {
	s := &Store{account: serviceaccounttest.New(t, func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(secret{Data: map[string][]byte{"path": []byte(r.URL.Path)}})
	})}
	settings := secretstores.Metadata{}
	for _, name := range []string{"defaultNamespace", "DEFAULTNAMESPACE"} {
		settings.Properties = map[string]string{name: "team"}
		require.NoError(t, s.Init(t.Context(), settings))
		got, err := s.GetSecret(t.Context(), secretstores.GetSecretRequest{Name: "db"})
		require.NoError(t, err)
		require.Equal(t, "/api/v1/namespaces/team/secrets/db", got.Data["path"])
		require.NoError(t, s.Close())
	}
}
