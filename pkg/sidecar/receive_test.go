package sidecar

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
)

// consumer is a block that receives events. After its context has ended, the app needs
// the time last to respond.
type consumer struct {
	last   time.Duration
	active atomic.Int32
}

func (c *consumer) Receive(ctx context.Context) {
	c.active.Add(1)
	<-ctx.Done()
	time.Sleep(c.last)
	c.active.Add(-1)
}

func TestBlocksReceiveEventsWhileTheAppIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &consumer{last: time.Second}
		s := &Sidecar{o: &Options{GracefulShutdown: 5 * time.Second}, app: new(app.Channel), ready: health.New("a"), blocks: []block.Block{c}}
		s.ready.Set(health.TargetAppHealth, "not probed yet")
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- s.receive(ctx, ctx) }()
		synctest.Wait()
		require.Zero(t, c.active.Load())
		s.noteAppState(ctx, app.Up)
		synctest.Wait()
		require.EqualValues(t, 1, c.active.Load())

		s.noteAppState(ctx, app.Down)
		require.Empty(t, s.lastingAppOutage(ctx))
		time.Sleep(time.Minute)
		require.EqualValues(t, 1, c.active.Load(), "some brokers lose events without a consumer")
		require.Len(t, s.lastingAppOutage(ctx), 1)

		s.noteAppState(ctx, app.Unhealthy)
		time.Sleep(2 * time.Second)
		require.Zero(t, c.active.Load())
		s.noteAppState(ctx, app.Up)
		synctest.Wait()
		stop()
		require.NoError(t, <-ended)
	})
}

func TestEventsAreCutOffAfterTheGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &consumer{last: time.Minute}
		s := &Sidecar{o: &Options{GracefulShutdown: 5 * time.Second}, app: new(app.Channel), ready: health.New("a"), blocks: []block.Block{c}}
		ctx, stop := context.WithCancel(t.Context())
		start := time.Now()
		time.AfterFunc(time.Second, stop)
		require.ErrorContains(t, s.receive(ctx, ctx), "longer than the 5s for a graceful end")
		require.Equal(t, 6*time.Second, time.Since(start))
		time.Sleep(time.Minute) // the goroutine of the block ends
	})
}
