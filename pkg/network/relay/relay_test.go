package relay_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/relay"
)

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := relay.Listen(0)
	require.NoError(t, err)
	return l
}

func dialer(address string) relay.Dial {
	return func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", address) }
}

func TestEachPortLeadsToItsServer(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	control := listen(t)
	listeners := map[uint16]net.Listener{3500: listen(t), 50001: listen(t)}
	running.Go(func() { assert.NoError(t, relay.Serve(ctx, control, listeners)) })

	for range 3 { // A port forward has broken while its connections were waiting.
		dead, err := dialer(control.Addr().String())(ctx)
		require.NoError(t, err)
		require.NoError(t, binary.Write(dead, binary.BigEndian, uint16(3500)))
		require.NoError(t, dead.Close())
	}
	var attempts atomic.Int32
	toStartingPod := func(context.Context) relay.Dial {
		if attempts.Add(1) > 2 {
			return dialer(control.Addr().String())
		}
		var refused atomic.Bool
		return func(ctx context.Context) (net.Conn, error) {
			if refused.Swap(true) {
				t.Error("a way that has failed is used again")
				return dialer(control.Addr().String())(ctx)
			}
			return nil, io.EOF
		}
	}
	for port := range listeners {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprintf(w, "%d %s", port, body)
		}))
		t.Cleanup(server.Close)
		running.Go(func() { relay.Offer(ctx, toStartingPod, port, dialer(server.Listener.Addr().String())) })
	}

	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	var calls sync.WaitGroup
	for port, l := range listeners {
		for n := range 10 {
			calls.Go(func() {
				sent := strings.Repeat(fmt.Sprint(n), 100_000)
				response, err := client.Post("http://"+l.Addr().String(), "text/plain", strings.NewReader(sent))
				if assert.NoError(t, err) {
					defer response.Body.Close()
					got, _ := io.ReadAll(response.Body)
					assert.Equal(t, fmt.Sprint(port, " ", sent), string(got))
				}
			})
		}
	}
	calls.Wait()

	unknown, err := dialer(control.Addr().String())(ctx)
	require.NoError(t, err)
	defer unknown.Close()
	_, err = unknown.Write([]byte{0, 22})
	require.NoError(t, err)
	_, err = unknown.Read(make([]byte, 1))
	assert.ErrorIs(t, err, io.EOF, "no other port of the pod is relayed")
}
