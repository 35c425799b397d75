package actor

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync/atomic"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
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

func TestAnAbortedTurnKeepsItsRequestOpenWithoutItsBody(t *testing.T) {
	const size = 1 << 20
	turn, abort := context.WithCancel(t.Context())
	defer abort()
	var received atomic.Int64
	requests := make(chan *http.Request, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		abort()
		n, _ := io.Copy(io.Discard, r.Body)
		received.Store(n)
		requests <- r
		<-t.Context().Done()
	}))
	t.Cleanup(server.Close)
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	defer channel.Close()
	h := host.New(host.Options{})
	defer h.Close(t.Context())

	data := make([]byte, size)
	body := weak.Make(&data[0])
	_, err = httpCallbacks{app: channel, host: h}.turn(turn, Ref{Type: "Cart", ID: "ada"}, &app.Request{Path: "hang", Header: http.Header{}, Data: data}, false)
	require.ErrorIs(t, err, context.Canceled)
	request := <-requests
	require.EqualValues(t, size, received.Load())
	eventually.True(t, func() bool {
		runtime.GC()
		return body.Value() == nil
	}, "the body is freed")
	require.NoError(t, request.Context().Err())
}
