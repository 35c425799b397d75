package main

import (
	"context"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// broadcastSubscription needs the app's ID, and whether it is a broadcast.
const broadcastSubscription = `apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: single}
spec: {pubsubname: distant, topic: %s-single, routes: {default: /single}, metadata: {broadcast: "%t"}}
`

// BenchmarkBroadcast compares a sidecar's CPU time for an event of a broadcast subscription and of an ordinary one, in
// turns. Both times include the event's share of a bulk publish.
func BenchmarkBroadcast(b *testing.B) {
	type values = map[string]string
	for _, broker := range []struct {
		name  string
		start func(testing.TB) values
	}{
		{"in-memory", func(testing.TB) values { return nil }},
		{"jetstream", func(tb testing.TB) values {
			tb.Helper()
			return values{"natsURL": "nats://" + natstest.JetStream(tb, "ordinary-single", "broadcast-single")}
		}},
		{"redis", func(tb testing.TB) values {
			tb.Helper()
			return values{"redisHost": servers.Redis(tb)}
		}},
		{"rabbitmq", func(tb testing.TB) values {
			tb.Helper()
			return values{"connectionString": "amqp://guest:guest@" + servers.RabbitMQ(tb)}
		}},
		{"kafka", func(tb testing.TB) values {
			tb.Helper()
			return kafkaSettings(servers.ApacheKafka(tb).Address)
		}},
	} {
		b.Run(broker.name, func(b *testing.B) { compareBroadcast(b, "pubsub."+broker.name, broker.start(b)) })
	}
}

func compareBroadcast(b *testing.B, typ string, settings map[string]string) {
	b.Helper()
	require.NoError(b, within(b.Context(), options{}, io.Discard, func(ctx context.Context, run *bench) error {
		var pair []*eventSidecar
		for _, name := range []string{"ordinary", "broadcast"} {
			dir, err := run.component(distantName, typ, settings)
			require.NoError(b, err)
			pair = append(pair, startEventSidecar(ctx, b, run, name, *measuredProgram, dir, fmt.Sprintf(broadcastSubscription, name, name == "broadcast")))
		}
		medians := eventLoad{events: 1000, subscription: "single"}.compare(b, pair)
		b.ReportMetric(medians["broadcast-µs-CPU/event"]/medians["ordinary-µs-CPU/event"], "×-CPU(goal≤1)")
		return nil
	}))
}
