package delivery

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// endlessBacklog is a driver that always has another event, and counts those that the block has read.
type endlessBacklog struct {
	contrib.PubSub
	read atomic.Int64
}

func (d *endlessBacklog) Receive(ctx context.Context, _ contrib.SubscribeRequest, _ bool) (iter.Seq2[*broker.Delivery, error], func(), error) {
	return func(yield func(*broker.Delivery, error) bool) {
		for ctx.Err() == nil {
			m := &contrib.NewMessage{Topic: "t", Data: fmt.Appendf(nil, `{"id": "%d"}`, d.read.Add(1))}
			if !yield(&broker.Delivery{NewMessage: m, Acknowledge: func() error { return nil }}, nil) {
				return
			}
		}
	}, func() {}, nil
}

func TestLimitsOfASubscription(t *testing.T) {
	hang := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	succeed := func(context.Context) error { return nil }
	for name, c := range map[string]struct {
		metadata  map[string]string
		behaviour broker.Behaviour
		handle    func(context.Context) error
		// These are the counts after 150 seconds. A read of 0 is not checked.
		attempts, read int64
	}{
		"the backlog stays at the broker":       {map[string]string{"rate": "2/1m"}, broker.Behaviour{Parallel: 10}, succeed, 6, 7},
		"a driver that must not read ahead":     {map[string]string{"rate": "2/1m"}, broker.Behaviour{Parallel: 10, NoReadAhead: true}, succeed, 6, 6},
		"retries count":                         {map[string]string{"rate": "2/1m"}, broker.Behaviour{Parallel: 10}, func(context.Context) error { return errors.New("it fails") }, 6, 0},
		"ordered events count":                  {map[string]string{"rate": "2/1m", "orderedBy": "id"}, broker.Behaviour{KeepsOrder: true}, succeed, 6, 0},
		"the concurrency does not grow":         {map[string]string{"maxConcurrent": "3"}, broker.Behaviour{Parallel: 10}, hang, 3, 4},
		"it replaces the default":               {map[string]string{"maxConcurrent": "300"}, broker.Behaviour{Parallel: 10}, hang, 300, 301},
		"a lower setting of the component wins": {map[string]string{"maxConcurrent": "300"}, broker.Behaviour{Parallel: 2, ParallelSetting: "concurrency"}, hang, 2, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mgr := managerWith(Options{}, telemetry.Discard())
				br := plain()
				br.Behaviour = c.behaviour
				var attempts atomic.Int64
				_, stop := consumeBacklog(t, mgr, br, c.metadata, func(ctx context.Context) error {
					attempts.Add(1)
					return c.handle(ctx)
				})
				defer stop()
				time.Sleep(150 * time.Second)
				require.Equal(t, c.attempts, attempts.Load())
				if c.read > 0 {
					require.Equal(t, c.read, br.PubSub.(*endlessBacklog).read.Load())
				}
			})
		})
	}
}

func TestABacklogThatWaitsForItsRateCountsAsMoving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr := managerWith(Options{}, telemetry.Discard())
		consumer, stop := consumeBacklog(t, mgr, plain(), map[string]string{"rate": "1/1h", "maxConcurrent": "1"}, func(context.Context) error { return nil })
		defer stop()
		time.Sleep(50 * time.Minute)
		require.True(t, mgr.ListProgress()[0].Moving)

		elsewhere, err := mgr.o.Limiter.Acquire(t.Context(), consumer.limits.Load().all[1])
		require.NoError(t, err)
		defer elsewhere.Release()
		time.Sleep(2 * time.Hour)
		require.False(t, mgr.ListProgress()[0].Moving)
		require.Contains(t, mgr.ListProgress()[0].Error, "no event has got past the subscription's maxConcurrent or rate for 1h5m")
	})
}

func (*endlessBacklog) Unsettled(context.Context, string) (int, error) { return 1_000_000, nil }

// realTimeHooks have what a probe needs.
type realTimeHooks struct{ testhooks.Hooks }

func (realTimeHooks) Now() time.Time { return time.Now() }

func TestEventsThatWaitForTheRateLeaveATestIdle(t *testing.T) {
	for _, orderedBy := range []string{"", "id", "type"} {
		synctest.Test(t, func(t *testing.T) {
			mgr := managerWith(Options{Hooks: realTimeHooks{}}, telemetry.Discard())
			began := time.Now()
			_, stop := consumeBacklog(t, mgr, plain(), map[string]string{"rate": "2/1m", "orderedBy": orderedBy}, func(context.Context) error {
				time.Sleep(10 * time.Second)
				return nil
			})
			defer stop()
			probe := func(after time.Duration) (s testapi.Status) {
				time.Sleep(after)
				mgr.Probe(t.Context(), testapi.Probe{}, &s)
				return s
			}
			require.NotEmpty(t, probe(time.Second).Work, "a handler runs")
			idle := probe(30 * time.Second)
			require.Empty(t, idle.Work)
			require.WithinDuration(t, began.Add(time.Minute+100*time.Millisecond), idle.Next, 0, "the period, and the margin of real time")
		})
	}
}

// consumeBacklog subscribes to an endlessBacklog, which becomes the driver of the broker.
func consumeBacklog(t *testing.T, mgr *Manager, br *broker.Broker, metadata map[string]string, handle func(context.Context) error) (c *Consumer, stop func()) {
	t.Helper()
	s, err := subscription.New(resource.SubscriptionSpec{PubsubName: "p", Topic: "t", Routes: resource.Routes{Default: "/t"}, Metadata: metadata}, subscription.Declared)
	require.NoError(t, err)
	br.PubSub = new(endlessBacklog)
	c = mgr.NewConsumer(br, s, func(ctx context.Context, _ *subscription.Subscription, _ string, _ Arrival) error { return handle(ctx) })
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx, func(error) {}) })
	return c, func() {
		cancel()
		running.Wait()
	}
}

func TestOnlyCallsThatReachTheAppCountForTheRate(t *testing.T) {
	for failure, want := range map[error]int64{errAppUnavailable: 20, errStreamEnded: 20, resiliency.ErrRefused: 20, errNoResponse: 0, errRetry: 0} {
		synctest.Test(t, func(t *testing.T) {
			mgr := managerWith(Options{}, telemetry.Discard())
			back := time.Now().Add(4 * time.Second)
			var handled atomic.Int64
			_, stop := consumeBacklog(t, mgr, tenAtATime(), map[string]string{"rate": "20/1h"}, func(context.Context) error {
				if time.Now().Before(back) {
					return failure
				}
				handled.Add(1)
				return nil
			})
			defer stop()
			time.Sleep(time.Minute)
			require.Equal(t, want, handled.Load(), failure)
		})
	}
}

func tenAtATime() *broker.Broker {
	br := plain()
	br.Parallel = 10
	return br
}

func TestLimitsChangeWhileEventsWaitAndRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr := managerWith(Options{}, telemetry.Discard())
		var running atomic.Int64
		finish := make(chan struct{})
		c, stop := consumeBacklog(t, mgr, tenAtATime(), nil, func(ctx context.Context) error {
			running.Add(1)
			defer running.Add(-1)
			select {
			case <-finish:
			case <-ctx.Done():
			}
			return ctx.Err()
		})
		defer stop()
		synctest.Wait()
		for _, step := range []struct {
			maxConcurrent, rate string
			finished, want      int64
		}{{"3", "", 8, 3}, {"200", "", 0, 200}, {"2", "", 199, 2}, {"", "1/1h", 0, 3}, {"", "4/1h", 0, 6}, {"", "2/1h", 6, 0}, {"", "", 0, 10}} {
			spec := c.current.Load().SubscriptionSpec
			spec.Metadata = map[string]string{"maxConcurrent": step.maxConcurrent, "rate": step.rate}
			s, err := subscription.New(spec, subscription.Declared)
			require.NoError(t, err)
			require.False(t, c.current.Load().NeedsRestart(s))
			c.switchTo(s)
			for range step.finished {
				finish <- struct{}{}
			}
			synctest.Wait()
			require.Equal(t, step.want, running.Load(), step)
			if step.maxConcurrent != "" {
				permit, _, _ := mgr.o.Limiter.Try(t.Context(), c.limits.Load().all[0])
				require.Nil(t, permit, "other replicas must count all running events")
			}
		}
	})
}

func TestAnEventHoldsNoPermitWhileTheAppIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		channel, err := app.New(app.Options{Port: 1, MaxConcurrency: 1}) // the test's sender never connects to it
		require.NoError(t, err)
		release, err := channel.Reserve(t.Context())
		require.NoError(t, err)
		defer release()
		mgr := managerWith(Options{App: channel, AppConcurrency: 1}, telemetry.Discard())
		c, stop := consumeBacklog(t, mgr, plain(), map[string]string{"maxConcurrent": "1"}, func(ctx context.Context) error {
			_, err := channel.Reserve(ctx)
			return err
		})
		defer stop()
		synctest.Wait()
		permit, _, err := mgr.o.Limiter.Try(t.Context(), c.limits.Load().all[0])
		require.NoError(t, err)
		require.NotNil(t, permit)
	})
}
