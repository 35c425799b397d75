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
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func TestASubscriptionOfAnAppWithoutABrokerIsASymptom(t *testing.T) {
	var response atomic.Value
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		_, _ = io.WriteString(w, response.Load().(string))
	}))
	defer server.Close()
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	var log lockedbuffer.Buffer
	b := New(Options{AppID: "app1", App: channel, Log: telemetry.NewLogger(&log, telemetry.LogOptions{}), Metrics: telemetry.NewMetrics("app1")})
	response.Store(`[{"pubsubname":"bus","topic":"orders","route":"/orders"}]`)
	require.Empty(t, b.idleSubscriptions(t.Context()), "the app is not up yet")

	go b.Receive(t.Context())
	eventually.True(t, func() bool { return len(b.idleSubscriptions(t.Context())) == 1 }, "the symptom appears")
	asked, logged := requests.Load(), log.String()
	require.Contains(t, logged, "has no pub/sub component bus")
	require.Contains(t, b.idleSubscriptions(t.Context())[0].Error, "has no pub/sub component bus")
	require.Equal(t, asked, requests.Load())

	response.Store(`[{"product":"hat"}, 7]`)
	channel.NoteRestart()
	eventually.True(t, func() bool { return len(b.idleSubscriptions(t.Context())) == 0 }, "the symptom ends")
	require.Equal(t, logged, log.String(), "a catch-all route is no mistake")
}
