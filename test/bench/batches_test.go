package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const (
	serverDelay = 10 * time.Millisecond
	batchSize   = 500
	// distantName is the name of the store or broker.
	distantName = "distant"
)

// distant returns an address at which the server responds after serverDelay.
func distant(b *testing.B, address string) string {
	b.Helper()
	cable := servers.NewCable(b, address)
	cable.SetDelay(serverDelay)
	return cable.Address
}

// BenchmarkBatches compares a request that has 500 entries with one that has a single entry.
func BenchmarkBatches(b *testing.B) {
	drivers := []struct {
		typ      string
		settings func(b *testing.B) map[string]string
	}{
		{"state.redis", distantRedis},
		{"state.postgresql", func(b *testing.B) map[string]string {
			b.Helper()
			database, err := url.Parse(servers.Postgres(b))
			require.NoError(b, err)
			database.Host = distant(b, database.Host)
			return map[string]string{"connectionString": database.String()}
		}},
		{"state.mysql", func(b *testing.B) map[string]string {
			b.Helper()
			address := strings.TrimSuffix(strings.TrimPrefix(servers.MySQL(b), "root@tcp("), ")/")
			return map[string]string{"connectionString": "root@tcp(" + distant(b, address) + ")/"}
		}},
		{"state.mongodb", func(b *testing.B) map[string]string {
			b.Helper()
			return map[string]string{"host": distant(b, servers.MongoDB(b))}
		}},
		{"state.etcd", func(b *testing.B) map[string]string {
			b.Helper()
			return map[string]string{"endpoints": distant(b, servers.Etcd(b))}
		}},
		{"pubsub.redis", distantRedis},
		{"pubsub.jetstream", func(b *testing.B) map[string]string {
			b.Helper()
			return map[string]string{"natsURL": "nats://" + distant(b, natstest.JetStream(b, "published", "delivered"))}
		}},
		{"pubsub.rabbitmq", func(b *testing.B) map[string]string {
			b.Helper()
			return map[string]string{"connectionString": "amqp://guest:guest@" + distant(b, servers.RabbitMQ(b))}
		}},
		{"pubsub.kafka", func(b *testing.B) map[string]string {
			b.Helper()
			cable := servers.ApacheKafka(b)
			cable.SetDelay(serverDelay)
			return map[string]string{"brokers": cable.Address, "authType": "none", "initialOffset": "oldest"}
		}},
		{"pubsub.mqtt3", func(b *testing.B) map[string]string {
			b.Helper()
			return map[string]string{"url": "tcp://" + distant(b, servers.MQTT(b))}
		}},
	}
	for _, driver := range drivers {
		b.Run(driver.typ, func(b *testing.B) {
			settings := driver.settings(b)
			require.NoError(b, within(b.Context(), options{daprd: "../../bin/daprd-all"}, io.Discard, func(ctx context.Context, run *bench) error {
				dir, err := run.component(distantName, driver.typ, settings)
				require.NoError(b, err)
				if strings.HasPrefix(driver.typ, "state.") {
					compareStateBatches(b, sidecarClient(ctx, b, run, "--resources-path", dir))
				} else {
					compareEventBatches(ctx, b, run, dir)
				}
				return nil
			}))
		})
	}
}

func distantRedis(b *testing.B) map[string]string {
	b.Helper()
	return map[string]string{"redisHost": distant(b, servers.Redis(b))}
}

func sidecarClient(ctx context.Context, b *testing.B, run *bench, args ...string) runtimev1.DaprClient {
	b.Helper()
	sidecar, _, err := run.sidecar(ctx, "shop", args...)
	require.NoError(b, err)
	b.Cleanup(sidecar.stop)
	conn, err := grpc.NewClient(sidecar.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(b, err)
	b.Cleanup(func() { _ = conn.Close() })
	return runtimev1.NewDaprClient(conn)
}

// compareSizes reports the medians of both sizes, which take turns. prepare runs before each request, and is not timed.
func compareSizes(b *testing.B, name string, prepare, request func(entries int)) {
	b.Helper()
	b.Run(name, func(b *testing.B) {
		times := make(map[int][]time.Duration)
		for b.Loop() {
			for _, entries := range []int{1, batchSize} {
				if prepare != nil {
					prepare(entries)
				}
				start := time.Now()
				request(entries)
				times[entries] = append(times[entries], time.Since(start))
			}
		}
		median := func(entries int) float64 {
			slices.Sort(times[entries])
			return millis(times[entries][len(times[entries])/2])
		}
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(median(1), "ms-for-1")
		b.ReportMetric(median(batchSize), "ms-for-500")
		b.ReportMetric(median(batchSize)/median(1), "times(goal:10)")
	})
}

func compareStateBatches(b *testing.B, client runtimev1.DaprClient) {
	b.Helper()
	var keys []string
	var items []*commonv1.StateItem
	for i := range batchSize {
		keys = append(keys, "order-"+strconv.Itoa(i))
		items = append(items, &commonv1.StateItem{Key: keys[i], Value: []byte(value)})
	}
	save := func(entries int) {
		_, err := client.SaveState(b.Context(), &runtimev1.SaveStateRequest{StoreName: distantName, States: items[:entries]})
		require.NoError(b, err)
	}
	compareSizes(b, "save", nil, save)
	compareSizes(b, "get", save, func(entries int) {
		got, err := client.GetBulkState(b.Context(), &runtimev1.GetBulkStateRequest{StoreName: distantName, Keys: keys[:entries]})
		require.NoError(b, err)
		require.NotEmpty(b, got.GetItems()[entries-1].GetData())
	})
	compareSizes(b, "delete", save, func(entries int) {
		_, err := client.DeleteBulkState(b.Context(), &runtimev1.DeleteBulkStateRequest{StoreName: distantName, States: items[:entries]})
		require.NoError(b, err)
	})
}

const bulkSubscription = `apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: delivered}
spec:
  pubsubname: distant
  topic: delivered
  routes: {default: /orders}
  bulkSubscribe: {enabled: true, maxMessagesCount: 500, maxAwaitDurationMs: 10}
`

func compareEventBatches(ctx context.Context, b *testing.B, run *bench, dir string) {
	b.Helper()
	arrived := make(chan struct{}, batchSize)
	app := httptest.NewServer(acceptBatches(arrived))
	b.Cleanup(app.Close)
	require.NoError(b, os.WriteFile(filepath.Join(dir, "subscription.yaml"), []byte(bulkSubscription), 0o600))
	client := sidecarClient(ctx, b, run, "--resources-path", dir, "--app-port", fmt.Sprint(app.Listener.Addr().(*net.TCPAddr).Port))

	var events []*runtimev1.BulkPublishRequestEntry
	for i := range batchSize {
		events = append(events, &runtimev1.BulkPublishRequestEntry{EntryId: strconv.Itoa(i), Event: []byte(value), ContentType: "application/json"})
	}
	publish := func(topic string, entries int) {
		result, err := client.BulkPublishEvent(ctx, &runtimev1.BulkPublishRequest{PubsubName: distantName, Topic: topic, Entries: events[:entries]})
		require.NoError(b, err)
		require.Empty(b, result.GetFailedEntries())
	}
	compareSizes(b, "publish", nil, func(entries int) { publish("published", entries) })
	compareSizes(b, "publish-and-receive", nil, func(entries int) {
		publish("delivered", entries)
		for range entries {
			select {
			case <-arrived:
			case <-time.After(time.Minute):
				require.FailNow(b, "an event has not arrived")
			}
		}
	})
}

// acceptBatches is an app that accepts every entry of a bulk delivery.
func acceptBatches(arrived chan<- struct{}) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
		var batch struct{ Entries []struct{ EntryID string } }
		if err := json.NewDecoder(r.Body).Decode(&batch); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		var statuses []map[string]string
		for _, entry := range batch.Entries {
			statuses = append(statuses, map[string]string{"entryId": entry.EntryID, "status": "SUCCESS"})
			arrived <- struct{}{}
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"statuses": statuses})
	})
	return mux
}
