//go:build linux

package released

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheDefaultStoreServesActors(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.HandleFunc("/dapr/config", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"entities":["cart"]}`) })
	mux.HandleFunc("/actors/", func(http.ResponseWriter, *http.Request) {})
	app := httptest.NewServer(mux)
	t.Cleanup(app.Close)
	port := app.URL[strings.LastIndexByte(app.URL, ':')+1:]

	m := newMachine(t)
	m.unpack(filepath.Join("testdata", firstRelease, homeFixture)) // without another "dapr init"
	const cart = "/v1.0/actors/cart/1"
	s := m.run("till", "--app-port", port)
	s.call(http.MethodPut, cart+"/method/add", "")
	s.call(http.MethodPut, cart+"/state", `[{"operation":"upsert","request":{"key":"items","value":["tea"]}}]`)
	s.stop()

	s = m.run("till", "--app-port", port)
	s.call(http.MethodPut, cart+"/method/list", "")
	require.JSONEq(t, `["tea"]`, s.call(http.MethodGet, cart+"/state/items", "").body)
	require.Equal(t, `"of the till"`, s.call(http.MethodGet, "/v1.0/state/statestore/cart", "").body)
}
