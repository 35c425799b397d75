package pubsub

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// fake is a broker that keeps what is published.
type fake struct {
	contrib.PubSub
	published []*contrib.PublishRequest
	err       error
}

func (f *fake) Init(context.Context, contrib.Metadata) error { return nil }

func (f *fake) Features() []contrib.Feature { return nil }

func (f *fake) Close() error { return nil }

func (f *fake) Publish(_ context.Context, req *contrib.PublishRequest) error {
	f.published = append(f.published, req)
	return f.err
}

var lastFake *fake

func init() {
	Drivers.Register("pubsub.fake", func(*slog.Logger) contrib.PubSub {
		lastFake = new(fake)
		return lastFake
	})
}

// open returns a block for the app "app1" with the component "pubsub".
func open(t *testing.T, metadata map[string]string) (*Block, *fake) {
	t.Helper()
	b := New(Options{AppID: "app1", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app1")})
	require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "pubsub", Type: "pubsub.fake", Version: "v1", Metadata: metadata}))
	return b, lastFake
}

// last returns the last published event as JSON.
func (f *fake) last(t *testing.T) map[string]any {
	t.Helper()
	var event map[string]any
	decoder := json.NewDecoder(strings.NewReader(string(f.published[len(f.published)-1].Data)))
	decoder.UseNumber()
	require.NoError(t, decoder.Decode(&event))
	return event
}
