package delivery

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// consumeLargeEvents runs a consumer of 20 events with 200 kB each.
func consumeLargeEvents(ctx context.Context, m *Manager, s *subscription.Subscription, send Sender) {
	const events = 20
	topic := windowedTopic{messages: make(chan string, events), window: make(chan struct{}, events)}
	for range events {
		topic.messages <- `{"data":"` + strings.Repeat("x", 200_000) + `"}`
	}
	br := plain()
	br.PubSub = topic
	go m.NewConsumer(br, s, send).Run(ctx, func(error) {})
	synctest.Wait()
}

func TestTopicsShareMemoryOnlyUnderALimit(t *testing.T) {
	for limit, atOnce := range map[int64]int64{0: 80, 32 << 20: 13} {
		synctest.Test(t, func(t *testing.T) {
			var log lockedbuffer.Buffer
			m := managerWith(Options{Load: admission.NewLoad(limit, telemetry.Discard())}, telemetry.NewLogger(&log, telemetry.LogOptions{}))
			s := subscribed(t, resource.SubscriptionSpec{Routes: resource.Routes{Default: "/t"}})
			var begun atomic.Int64
			for range 4 {
				consumeLargeEvents(t.Context(), m, s, func(context.Context, *subscription.Subscription, string, Arrival) error {
					begun.Add(1)
					time.Sleep(20 * time.Second)
					return nil
				})
			}
			time.Sleep(10 * time.Second)
			assert.Equal(t, atOnce, begun.Load())
			assert.Equal(t, limit > 0, strings.Contains(log.String(), "fill the sidecar's memory for events"))
			time.Sleep(10 * time.Minute)
			assert.EqualValues(t, 80, begun.Load())
		})
	}
}

func TestABatchDoesNotWaitForEventsThatLackMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := managerWith(Options{Load: admission.NewLoad(32<<20, telemetry.Discard())}, telemetry.Discard())
		spec := resource.SubscriptionSpec{Routes: resource.Routes{Default: "/t"}}
		spec.BulkSubscribe.Enabled = true
		var sent atomic.Int64
		q := &batcher{maxSize: 100, pending: make(map[batchKey]*batch)}
		q.call = func(_ context.Context, _ *subscription.Subscription, _ string, entries []*entry) error {
			sent.Add(int64(len(entries)))
			return nil
		}
		consumeLargeEvents(t.Context(), m, subscribed(t, spec), q.send)
		time.Sleep(subscription.DefaultWait / 2)
		assert.EqualValues(t, 16, sent.Load(), "eight events fit, and only the last batch waits for more")
		time.Sleep(subscription.DefaultWait)
		assert.EqualValues(t, 20, sent.Load())
	})
}
