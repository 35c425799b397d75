package app

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestACallOfAVanishedAppEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.2:0") // the sidecar has 127.0.0.1, as if on another host
	require.NoError(t, err)
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			_, _ = conn.Read(make([]byte, 1))
			servers.Silence(t, conn)
			<-t.Context().Done()
			_ = conn.Close()
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	_, err = channelTo(t, l.Addr().String(), Options{}).InvokeAnyway(ctx, &Request{Verb: http.MethodPost, Path: "/", Header: http.Header{}})
	require.Error(t, err)
	require.NoError(t, ctx.Err())
}
