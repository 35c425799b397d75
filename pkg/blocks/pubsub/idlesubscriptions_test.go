package pubsub

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestAnIgnoredSubscriptionIsASymptom(t *testing.T) {
	var response atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, response.Load().(string)) }))
	defer server.Close()
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	b := New(Options{AppID: "shop", App: channel, Log: telemetry.NewLogger(io.Discard, telemetry.LogOptions{}), Metrics: telemetry.NewMetrics("shop")})
	b.ignored.brokers = map[string]bool{"bus": true}
	const good = `{"pubsubname":"bus","topic":"orders","route":"/a"}`
	for _, c := range []struct{ list, want string }{
		{`{"topic":"orders","route":"/a"}`, "pubsubname"},
		{`{"pubsubname":"bus","topic":7}`, "item 1 has a mistake"},
		{`{"product":"hat"}, 7`, ""},
		{good + `,{"pubsubname":"bus","topic":"orders","route":"/b"}`, "another one counts"},
		{good + "," + good, ""},
	} {
		response.Store("[" + c.list + "]")
		list, err := b.queryList(t.Context(), make(http.Header))
		require.NoError(t, err)
		b.applyList(list)
		found := b.idleSubscriptions(t.Context())
		if c.want == "" {
			require.Empty(t, found, c.list)
			continue
		}
		require.Len(t, found, 1, c.list)
		require.Contains(t, found[0].Error, c.want)
	}
}
