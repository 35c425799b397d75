package mcpclient_test

import (
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestCallOfAVanishedServerFailsAndTheNextOneWorks(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	var calls atomic.Int32
	url := serve(t, intercept(streamable(newServer(), nil), "tools/call", func(w http.ResponseWriter, _ *http.Request, _ string) bool {
		first := calls.Add(1) == 1
		if first {
			servers.Vanish(t, w)
		}
		return first
	}))
	c := connect(t, `streamableHTTP: {url: %q, timeout: 1m}`, url)
	require.Contains(t, c.call("echo"), "connection timed out")
	require.Contains(t, c.call("echo"), echoed)
}
