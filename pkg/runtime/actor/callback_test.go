package actor

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestADeactivationIsRepeatedOnceAfterABrokenConnection(t *testing.T) {
	for name, c := range map[string]struct {
		breaks, requests int32
		status           int
		fails            bool
	}{
		"one break":  {breaks: 1, status: http.StatusOK, requests: 2},
		"many":       {breaks: 9, status: http.StatusOK, requests: 2, fails: true},
		"a response": {status: http.StatusInternalServerError, requests: 1, fails: true},
		"no failure": {status: http.StatusOK, requests: 1},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if requests.Add(1) <= c.breaks {
					panic(http.ErrAbortHandler)
				}
				w.WriteHeader(c.status)
			}))
			defer server.Close()
			channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
			require.NoError(t, err)
			defer channel.Close()

			err = httpCallbacks{app: channel, maxBody: 1024}.deactivate(t.Context(), Ref{Type: "Cart", ID: "ada"})
			require.Equal(t, c.fails, err != nil, err)
			require.Equal(t, c.requests, requests.Load())
		})
	}
}
