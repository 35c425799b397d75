package pubsub_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/inmemory"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	pubsub.Drivers.Register("pubsub.in-memory", func(*slog.Logger) contrib.PubSub { return inmemory.New(nil) })
	pubsub.Drivers.ObeyContext("pubsub.in-memory")
}

// The time includes that of the app, which runs in the same process.
func BenchmarkPublishAndReceive(b *testing.B) {
	var received atomic.Int64
	done := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if received.Add(1) == int64(b.N) {
			close(done)
		}
	}))
	defer server.Close()
	address, err := url.Parse(server.URL)
	require.NoError(b, err)
	port, err := strconv.Atoi(address.Port())
	require.NoError(b, err)
	channel, err := app.New(app.Options{Port: port})
	require.NoError(b, err)
	ready := make(chan struct{}, 1)
	block := pubsub.New(pubsub.Options{AppID: "a", App: channel, OnlyDeclared: true, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("a"), SetReady: func(reason string) {
		if reason == "" {
			ready <- struct{}{}
		}
	}})
	require.NoError(b, block.Apply(b.Context(), &resource.Settings{Resources: []resource.Resource{
		&resource.Subscription{Spec: resource.SubscriptionSpec{PubsubName: "p", Topic: "t", Routes: resource.Routes{Default: "/t"}}},
	}}))
	require.NoError(b, block.Components().Open(b.Context(), component.Spec{Name: "p", Type: "pubsub.in-memory", Version: "v1"}))
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	go block.Receive(ctx)
	<-ready
	data := []byte(`{"orderId":"123456789","items":[{"name":"hat","price":12.5},{"name":"shoe","price":70}]}`)
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		if err := block.Publish(ctx, "p", "t", envelope.Event{Data: data, ContentType: "application/json"}); err != nil {
			b.Fatal(err)
		}
	}
	<-done
}
