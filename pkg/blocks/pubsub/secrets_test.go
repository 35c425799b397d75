package pubsub_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/inmemory"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func init() {
	pubsub.Drivers.Register("pubsub.quoting", func(*slog.Logger) contrib.PubSub { return quoting{PubSub: inmemory.New(nil)} })
}

var errQuoted = errors.New("sent hunter2")

// quoting is a driver that quotes its password.
type quoting struct {
	contrib.PubSub
	broker.Inspector
}

func (quoting) Publish(context.Context, *contrib.PublishRequest) error { return errQuoted }

func (quoting) Subscribe(context.Context, contrib.SubscribeRequest, contrib.Handler) error {
	return errQuoted
}

func (quoting) Subscribers(context.Context, string) ([]broker.Subscriber, error) {
	return nil, errQuoted
}

func (quoting) Backlog(context.Context, broker.Subscriber) (topicapi.Count, error) {
	return topicapi.Count{}, errQuoted
}

func TestErrorsAndTheLogHaveNoPassword(t *testing.T) {
	var log lockedbuffer.Buffer
	b := pubsub.New(pubsub.Options{AppID: "a", Log: telemetry.NewLogger(&log, telemetry.LogOptions{}), Metrics: telemetry.NewMetrics("a")})
	spec := component.Spec{Name: "p", Type: "pubsub.quoting", Version: "v1", Metadata: map[string]string{"password": "hunter2", "timeout": "1m"}}
	require.NoError(t, b.Components().Open(t.Context(), spec))
	require.ErrorContains(t, b.Publish(t.Context(), "p", "t", envelope.Event{Data: []byte("1")}), "sent ***")

	var receiving sync.WaitGroup
	t.Cleanup(receiving.Wait)
	receiving.Go(func() { b.ReceiveInternal(t.Context(), "p", "t", nil) })
	require.Eventually(t, func() bool { return strings.Contains(log.String(), "cannot subscribe") }, time.Minute, 10*time.Millisecond)
	require.NotContains(t, log.String(), "hunter2")

	for _, path := range []string{topicapi.Path, topicapi.Path + "/p"} {
		w := httptest.NewRecorder()
		httpapi.New(httpapi.Options{Routes: b.Routes()}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		require.Contains(t, w.Body.String(), "sent ***", path)
	}
}
