package stores

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
)

// worker is a mock of the worker that the driver deploys, with the namespace "state".
type worker struct {
	values, ttls sync.Map // by the key as it is in the URL
}

func (k *worker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, isKey := strings.CutPrefix(r.URL.EscapedPath(), "/kv/state/")
	switch {
	case r.URL.Path == "/.well-known/dapr/info":
		io.WriteString(w, `{"version":"20230517","kv":["state"]}`)
	case !isKey || strings.Contains(key, "/") || len(key) > 512:
		w.WriteHeader(http.StatusInternalServerError)
	case r.Method == http.MethodPost:
		value, _ := io.ReadAll(r.Body)
		k.values.Store(key, value)
		k.ttls.Store(key, r.URL.Query().Get("ttl"))
		w.WriteHeader(http.StatusCreated)
	case r.Method == http.MethodDelete:
		k.values.Delete(key)
		w.WriteHeader(http.StatusNoContent)
	default:
		if value, ok := k.values.Load(key); ok {
			w.Write(value.([]byte))
		} else {
			w.WriteHeader(http.StatusNotFound)
		}
	}
}

func TestWorkersKVOnMock(t *testing.T) {
	t.Parallel()
	mock := new(worker)
	server := httptest.NewServer(mock)
	t.Cleanup(server.Close)
	key, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	require.NoError(t, err)
	s := spec("state.cloudflare.workerskv", "v1", map[string]string{
		"workerUrl": server.URL, "workerName": "worker", "kvNamespaceID": "state",
		"key": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
	})
	// The shortest time to live is a minute.
	statetest.Run(t, s, statetest.ETags, statetest.Transactions, statetest.KeyLists, statetest.TTL)
	wantCapacity(t, s, lasting("60"), lasting("59"))

	r := jsonValue("k", `1`)
	r.Metadata = map[string]string{"ttlInSeconds": "60"}
	require.NoError(t, newClient(t, s).save(r))
	ttl, _ := mock.ttls.Load("app%7C%7Ck")
	require.Equal(t, "60", ttl)
	wantRule(t, newClient(t, with(s, "keyPrefix", "none")).save(jsonValue("..", `1`)), "must not be . or ..")
}
