package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var (
	measuredProgram = flag.String("daprd-all", "../../bin/daprd-all", "the sidecar that BenchmarkKafka and BenchmarkBroadcast measure")
	baselineProgram = flag.String("baseline", "", "another build of daprd-all, with which BenchmarkKafka compares it")
)

// kafkaSubscriptions needs the app's ID, with which its topics begin.
const kafkaSubscriptions = `apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: single}
spec: {pubsubname: distant, topic: %[1]s-single, routes: {default: /single}}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: bulk}
spec: {pubsubname: distant, topic: %[1]s-bulk, routes: {default: /orders}, bulkSubscribe: {enabled: true, maxMessagesCount: 500, maxAwaitDurationMs: 10}}
`

// eventSidecar is one of two compared sidecars, with an app and topics of its own.
type eventSidecar struct {
	*process
	name    string
	client  runtimev1.DaprClient
	arrived chan struct{}
}

// BenchmarkKafka gives two builds the same work in turns. It reports the medians of their events per second, and of their
// CPU time per event, which suffers less from other load on the machine.
func BenchmarkKafka(b *testing.B) {
	if *baselineProgram == "" {
		b.Skip("it needs -baseline")
	}
	cable := servers.ApacheKafka(b)
	require.NoError(b, within(b.Context(), options{}, io.Discard, func(ctx context.Context, run *bench) error {
		pair := []*eventSidecar{
			startKafkaSidecar(ctx, b, run, "baseline", *baselineProgram, cable.Address),
			startKafkaSidecar(ctx, b, run, "measured", *measuredProgram, cable.Address),
		}
		for _, load := range []eventLoad{
			{name: "publish-1-caller", events: 500, callers: 1},
			{name: "publish-32-callers", events: 3200, callers: 32},
			{name: "publish-32-callers-distant", events: 1600, callers: 32, delay: serverDelay},
			{name: "bulk-publish", events: 10_000},
			{name: "bulk-publish-and-receive", events: 6000, subscription: "single"},
			{name: "bulk-publish-and-bulk-receive", events: 20_000, subscription: "bulk"},
		} {
			cable.SetDelay(load.delay)
			b.Run(load.name, func(b *testing.B) { load.compare(b, pair) })
		}
		return nil
	}))
}

type eventLoad struct {
	name   string
	events int
	// callers publish single events. Without any, one caller publishes in bulk.
	callers int
	// subscription is "" if nothing receives the events.
	subscription string
	delay        time.Duration // of the broker's responses
}

func (l eventLoad) run(b *testing.B, s *eventSidecar) {
	b.Helper()
	switch {
	case l.callers > 0:
		s.publish(b, l.events, l.callers)
	case l.subscription == "":
		s.bulkPublish(b, "unread", l.events)
	default:
		s.deliver(b, l.subscription, l.events)
	}
}

// compare reports the medians of both sidecars, and returns them by unit.
func (l eventLoad) compare(b *testing.B, pair []*eventSidecar) map[string]float64 {
	b.Helper()
	for _, s := range pair {
		l.run(b, s) // this creates the topics, and warms the broker up
	}
	figures := make(map[string][]float64)
	for b.Loop() {
		slices.Reverse(pair)
		for _, s := range pair {
			before, err := cpuTime(s.pid())
			require.NoError(b, err)
			start := time.Now()
			l.run(b, s)
			took := time.Since(start)
			after, err := cpuTime(s.pid())
			require.NoError(b, err)
			rate, cpu := s.name+"-events/s", s.name+"-µs-CPU/event"
			figures[rate] = append(figures[rate], float64(l.events)/took.Seconds())
			figures[cpu] = append(figures[cpu], float64((after-before).Microseconds())/float64(l.events))
		}
	}
	b.ReportMetric(0, "ns/op")
	medians := make(map[string]float64)
	for unit, all := range figures {
		slices.Sort(all)
		medians[unit] = all[len(all)/2]
		b.ReportMetric(medians[unit], unit)
	}
	return medians
}

func startKafkaSidecar(ctx context.Context, b *testing.B, run *bench, name, program, broker string) *eventSidecar {
	b.Helper()
	dir, err := run.component(distantName, "pubsub.kafka", kafkaSettings(broker))
	require.NoError(b, err)
	return startEventSidecar(ctx, b, run, name, program, dir, fmt.Sprintf(kafkaSubscriptions, name))
}

func kafkaSettings(broker string) map[string]string {
	return map[string]string{"brokers": broker, "authType": "none", "initialOffset": "oldest", "readTimeout": "1m"}
}

// startEventSidecar adds the subscriptions to the resources in dir, and starts a sidecar with its app.
func startEventSidecar(ctx context.Context, b *testing.B, run *bench, name, program, dir, subscriptions string) *eventSidecar {
	b.Helper()
	s := &eventSidecar{name: name, arrived: make(chan struct{}, 100_000)}
	routes := http.NewServeMux()
	routes.Handle("/orders", acceptBatches(s.arrived))
	routes.HandleFunc("/single", func(http.ResponseWriter, *http.Request) { s.arrived <- struct{}{} })
	app := httptest.NewServer(routes)
	b.Cleanup(app.Close)
	err := os.WriteFile(filepath.Join(dir, "subscriptions.yaml"), []byte(subscriptions), 0o600)
	require.NoError(b, err)
	s.process, _, err = run.sidecarOf(ctx, program, "", name, "--resources-path", dir, "--app-port", fmt.Sprint(app.Listener.Addr().(*net.TCPAddr).Port))
	require.NoError(b, err)
	b.Cleanup(s.stop)
	conn, err := grpc.NewClient(s.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(b, err)
	b.Cleanup(func() { _ = conn.Close() })
	s.client = runtimev1.NewDaprClient(conn)
	return s
}

func (s *eventSidecar) publish(b *testing.B, events, callers int) {
	b.Helper()
	request := &runtimev1.PublishEventRequest{PubsubName: distantName, Topic: s.name + "-unread", Data: []byte(value), DataContentType: "application/json"}
	var group sync.WaitGroup
	for range callers {
		group.Go(func() {
			for range events / callers {
				_, err := s.client.PublishEvent(b.Context(), request)
				assert.NoError(b, err)
			}
		})
	}
	group.Wait()
}

// bulkPublish gives all events one key, so that one partition has a backlog while the others are idle.
func (s *eventSidecar) bulkPublish(b *testing.B, topic string, events int) {
	b.Helper()
	request := &runtimev1.BulkPublishRequest{PubsubName: distantName, Topic: s.name + "-" + topic, Metadata: map[string]string{"partitionKey": "same"}}
	for i := range batchSize {
		request.Entries = append(request.Entries, &runtimev1.BulkPublishRequestEntry{EntryId: strconv.Itoa(i), Event: []byte(value), ContentType: "application/json"})
	}
	for range events / batchSize {
		result, err := s.client.BulkPublishEvent(b.Context(), request)
		require.NoError(b, err)
		require.Empty(b, result.GetFailedEntries())
	}
}

func (s *eventSidecar) deliver(b *testing.B, topic string, events int) {
	b.Helper()
	s.bulkPublish(b, topic, events)
	limit := time.After(2 * time.Minute)
	for range events {
		select {
		case <-s.arrived:
		case <-limit:
			require.FailNow(b, "an event has not arrived")
		}
	}
}
