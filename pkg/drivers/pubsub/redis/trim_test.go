package redis

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestTrimKeepsWhatAnyGroupNeeds(t *testing.T) {
	t.Parallel()
	d, ctx := open(t, servers.Redis(t), "1m"), t.Context()
	s, err := d.newSession(ctx, contrib.SubscribeRequest{Topic: "t"}, d.consumerID)
	require.NoError(t, err)
	leaves := func(want int64, command ...any) {
		t.Helper()
		require.NoError(t, d.client.Do(ctx, command...).Err())
		_, err := s.trim(ctx, "t", 0, false)
		require.NoError(t, err)
		require.Equal(t, want, d.client.XLen(ctx, "t").Val())
	}
	for i := range 250 { // from 1-0 to 125-1
		require.NoError(t, d.client.Do(ctx, "xadd", "t", fmt.Sprintf("%d-%d", 1+i/2, i%2), "data", i).Err())
	}
	leaves(250, "xgroup", "create", "t", "other", 0)
	leaves(250, "xreadgroup", "group", "app", "a", "noack", "streams", "t", ">")
	leaves(2, "xreadgroup", "group", "other", "a", "count", 248, "noack", "streams", "t", ">")
	leaves(2, "xreadgroup", "group", "other", "a", "streams", "t", ">")
	leaves(1, "xack", "t", "other", "125-0")
	leaves(0, "xack", "t", "other", "125-1")
}

func init() {
	pubsub.Drivers.Register("pubsub.trimmed", func(l *slog.Logger) contrib.PubSub { return New(telemetry.ForDriver(l)) })
}

func TestAnInternalTopicKeepsNoFinishedMessage(t *testing.T) {
	t.Parallel()
	server, ctx := servers.Redis(t), t.Context()
	b := pubsub.New(pubsub.Options{AppID: "app", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	require.NoError(t, b.Components().Open(ctx, component.Spec{Name: "p", Type: "pubsub.trimmed", Version: "v1", Metadata: map[string]string{"redisHost": server}}))
	var receiving sync.WaitGroup
	t.Cleanup(func() {
		receiving.Wait()
		require.NoError(t, b.Components().Close(context.WithoutCancel(ctx), "p"))
	})
	var handled atomic.Int64
	receiving.Go(func() {
		b.ReceiveInternal(ctx, "p", "t", func(context.Context, []byte) error {
			handled.Add(1)
			return nil
		})
	})
	for range 10 {
		require.NoError(t, b.SendInternal(ctx, "p", "t", []byte("{}")))
	}
	client := connect(t, server)
	eventually.True(t, func() bool {
		left, err := client.XLen(ctx, "t").Result()
		return err == nil && left == 0
	}, "the stream is empty")
	require.GreaterOrEqual(t, handled.Load(), int64(10))
}
