package app

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/pipes"
)

func TestAnUnusedConnectionToTheFormerProcessFailsNoCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := pipes.Listen()
		transport := newRenewedTransport(Options{Protocol: H2C, Dial: l.Dial})
		defer transport.CloseIdleConnections()
		post := func(ctx context.Context) (string, error) {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://app/", strings.NewReader("hello"))
			require.NoError(t, err)
			resp, err := send(transport.current.Load(), req) // An HTTP endpoint has such a plain transport.
			if err != nil {
				return "", err
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			return string(body), err
		}

		// The dial outlasts its request, so its connection enters the pool unused.
		hurried, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := post(hurried)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		accepted := make(chan net.Conn, 2)
		server := http.Server{
			Protocols: transport.current.Load().Protocols,
			Handler:   http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }),
			ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
				accepted <- conn
				return ctx
			},
		}
		defer server.Close()
		go func() { _ = server.Serve(l) }()
		synctest.Wait()
		require.NoError(t, (<-accepted).Close())
		synctest.Wait()

		body, err := post(t.Context())
		require.NoError(t, err)
		require.Equal(t, "hello", body)
	})
}
