package stores

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// behindProxy returns the component with a proxy before the URL in the setting. The proxy responds with the status that
// handle returns. forward passes the request on, and returns the status of the service.
func behindProxy(t *testing.T, s component.Spec, setting string, handle func(r *http.Request, forward func() int) int) component.Spec {
	t.Helper()
	service, err := url.Parse(s.Metadata[setting])
	require.NoError(t, err)
	reverse := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: service.Scheme, Host: service.Host})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		r.Header.Del("Accept-Encoding")
		r.Header.Del("Expect") // Azure's client adds it after a 500, and the recorder would take "100 Continue" for the response.
		status := handle(r, func() int {
			reverse.ServeHTTP(response, r)
			return response.Code
		})
		maps.Copy(w.Header(), response.Header())
		w.Header().Del("Content-Length")
		w.Header().Set("Retry-After-Ms", "1")
		w.WriteHeader(status)
		// The client of Cosmos DB calls the address that the account names.
		io.WriteString(w, strings.NewReplacer("https://"+service.Host, "http://"+r.Host, service.Host, r.Host).Replace(response.Body.String()))
	}))
	t.Cleanup(proxy.Close)
	return with(s, setting, proxy.URL+service.Path)
}

// loseResponses checks that a write that a service has applied is no conflict, although the client repeats it after
// an error. setting has the URL of the service.
func loseResponses(t *testing.T, s component.Spec, setting string) {
	t.Helper()
	var loseNext atomic.Bool
	c := newClient(t, behindProxy(t, s, setting, func(r *http.Request, forward func() int) int {
		status := forward()
		if applied := r.Method != http.MethodGet && status < 300; applied && loseNext.Swap(false) {
			return http.StatusInternalServerError
		}
		return status
	}))
	lose := func(write func() error) {
		t.Helper()
		loseNext.Store(true)
		if err := write(); err != nil {
			require.Equal(t, http.StatusInternalServerError, apierror.From(err).HTTP, err)
			require.ErrorContains(t, err, "may have been applied")
		}
		require.False(t, loseNext.Load(), "a response was lost")
	}

	r := jsonValue("lost", `1`)
	r.Concurrency = "first-write"
	lose(func() error { return c.save(r) })
	c.want("lost", `1`)
	require.Equal(t, http.StatusConflict, apierror.From(c.save(r)).HTTP)

	r.Value, r.ETag = []byte(`2`), c.get("lost").ETag
	lose(func() error { return c.save(r) })
	c.want("lost", `2`)

	r.ETag = c.get("lost").ETag
	lose(func() error {
		return c.Delete(t.Context(), "statestore", state.DeleteRequest{Key: r.Key, Condition: r.Condition})
	})
	c.want("lost", "")
}
