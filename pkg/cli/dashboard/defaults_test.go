package dashboard

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestEmptyViewsNameTheMissingDefault(t *testing.T) {
	sidecar := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") }))
	defer sidecar.Close()
	port := sidecar.Listener.Addr().(*net.TCPAddr).Port
	views := map[string]instances.Default{
		"/traces?": instances.DefaultTraces, "/state?": instances.DefaultState, "/actors?": instances.DefaultActorState,
		"/events?": instances.DefaultPubSub, "/app?id=shop&": instances.DefaultMetrics,
	}
	off := make(map[instances.Default]string)
	for _, what := range views {
		off[what] = "<b> lacks " + string(what)
	}
	s := newTestServer(t, Options{})
	entry, err := instances.Register(s.source.Layout.Instances(), instances.Instance{
		AppID: "shop", PID: 1000, HTTPPort: port, MetricsPort: port, MetricsEnabled: true, Settings: instances.Settings{Off: off},
	})
	require.NoError(t, err)
	defer entry.Close()
	for target, what := range views {
		eventually.True(t, func() bool {
			return strings.Contains(call(s, target+"_wait=1", nil).Body.String(), "App shop: &lt;b&gt; lacks "+string(what))
		}, "%s names the default", target)
	}
}
