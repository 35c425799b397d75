package peer

import (
	"context"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// callThroughDNS returns how long the first call takes in virtual time, and the number of lookups in the minute after its
// start. host gives the response to a lookup, counted from 1, and delay the time to connect to an address.
func callThroughDNS(t *testing.T, host func(lookup int) string, delay func(address string) time.Duration) (took time.Duration, lookups int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l, server := bufconn.Listen(64<<10), grpc.NewServer(ServerOptions()...)
		Register(server, handler(func(context.Context, *app.Request) (*app.Response, error) {
			return &app.Response{Status: http.StatusNoContent, Header: http.Header{}}, nil
		}), 100<<10, false)
		go func() { _ = server.Serve(l) }()
		defer server.Stop()
		var count atomic.Int32
		c := NewClient(ClientOptions{
			LookupHost: func(context.Context, string) ([]string, error) { return []string{host(int(count.Add(1)))}, nil },
			Dial: func(ctx context.Context, address string) (net.Conn, error) {
				if !backoff.Sleep(ctx, delay(address)) {
					return nil, ctx.Err()
				}
				return l.DialContext(ctx)
			},
		})
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		_, err := c.Invoke(ctx, Target{Address: "shop:1"}, request(t, "GET", nil, 0))
		require.NoError(t, err)
		took = time.Since(began)
		<-ctx.Done()
		lookups = int(count.Load())
	})
	return took, lookups
}

func TestACallDoesNotWaitForAStaleAddress(t *testing.T) {
	for staleResponses, wait := range []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond} {
		took, lookups := callThroughDNS(t, func(lookup int) string {
			if lookup <= staleResponses {
				return "192.0.2.1"
			}
			return "192.0.2.2"
		}, func(address string) time.Duration { return map[string]time.Duration{"192.0.2.1:1": time.Hour}[address] })
		require.Equal(t, wait, took)
		require.Equal(t, staleResponses+1, lookups, "an address that responds causes no lookup")
	}
}

func TestADistantReplicaIsReachedAlthoughItsNameRotates(t *testing.T) {
	const roundTrip = 400 * time.Millisecond
	took, _ := callThroughDNS(t, func(lookup int) string { return "192.0.2." + strconv.Itoa(lookup%2) }, func(string) time.Duration { return roundTrip })
	require.Equal(t, 100*time.Millisecond+roundTrip, took)
}
