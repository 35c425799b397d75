package components

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// event is a request to the app, which waits until the test responds to it.
type event struct {
	body    string
	header  http.Header
	respond func(status int, body string)
}

func startApp(t *testing.T) (*app.Channel, <-chan event) {
	t.Helper()
	events := make(chan event)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions {
			return
		}
		body, _ := io.ReadAll(r.Body)
		responses := make(chan func(), 1)
		select {
		case events <- event{string(body), r.Header, func(status int, body string) {
			responses <- func() {
				w.WriteHeader(status)
				fmt.Fprint(w, body)
			}
		}}:
		case <-t.Context().Done():
		}
		select {
		case respond := <-responses:
			respond()
		case <-t.Context().Done():
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(server.Close)
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	return channel, events
}
