package pubsub

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// slowBroker accepts the subscription to a topic when the channel of the topic is closed.
type slowBroker struct {
	contrib.PubSub
	accept map[string]chan struct{}
}

func (s slowBroker) Subscribe(ctx context.Context, req contrib.SubscribeRequest, _ contrib.Handler) error {
	select {
	case <-s.accept[req.Topic]:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestLogWaitsForSubscriptions(t *testing.T) {
	channel, err := app.New(app.Options{Port: 1}) // gets no call
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		var log lockedbuffer.Buffer
		b := New(Options{
			AppID: "app1", App: channel, OnlyDeclared: true,
			Log: slog.New(slog.NewTextHandler(&log, nil)), Metrics: telemetry.NewMetrics("app1"),
		})
		require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "pubsub", Type: "pubsub.fake", Version: "v1"}))
		accept := map[string]chan struct{}{"a": make(chan struct{}), "b": make(chan struct{})}
		lastFake.PubSub = slowBroker{accept: accept}
		go b.Receive(t.Context())

		declared := &resource.Component{Spec: resource.ComponentSpec{Type: "pubsub.fake"}}
		declared.Metadata.Name = "pubsub"
		all := []resource.Resource{declared}
		for _, topic := range []string{"a", "b"} {
			all = append(all, &resource.Subscription{Spec: resource.SubscriptionSpec{PubsubName: "pubsub", Topic: topic, Routes: resource.Routes{Default: "/"}}})
			require.NoError(t, b.Apply(t.Context(), &resource.Settings{Resources: all}))
			synctest.Wait()
		}
		close(accept["b"])
		synctest.Wait()
		require.Empty(t, log.String(), "the broker has not accepted topic a")

		close(accept["a"])
		synctest.Wait()
		require.Regexp(t, `topics: \[\[a\]\].*\n.*topics: \[\[a b\]\]`, log.String())
	})
}

func TestInternalMessageWaitsForTheSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := open(t, nil)
		accept := make(chan struct{})
		f.PubSub = slowBroker{accept: map[string]chan struct{}{"t": accept}}
		go b.ReceiveInternal(t.Context(), "pubsub", "t", func(context.Context, []byte) error { return nil })

		require.ErrorContains(t, b.SendInternal(t.Context(), "pubsub", "t", []byte("{}")), "has not subscribed to this topic within 5s")
		require.Empty(t, f.published)

		time.AfterFunc(time.Second, func() { close(accept) })
		require.NoError(t, b.SendInternal(t.Context(), "pubsub", "t", []byte("{}")))
		require.Len(t, f.published, 1)
	})
}
