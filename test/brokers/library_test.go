package brokers

import (
	"context"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/library"
)

// publisher is a driver that keeps the last batch.
type publisher struct {
	contrib.PubSub
	last *contrib.BulkPublishRequest
}

func (p *publisher) BulkPublish(_ context.Context, req *contrib.BulkPublishRequest) (contrib.BulkPublishResponse, error) {
	p.last = req
	return contrib.BulkPublishResponse{}, nil
}

func TestABatchIsOneThatAzureAccepts(t *testing.T) {
	entry := func(size int, name, value string) contrib.BulkMessageEntry {
		return contrib.BulkMessageEntry{Event: make([]byte, size), Metadata: map[string]string{name: value}}
	}
	type entries = []contrib.BulkMessageEntry
	large, allowed := entry(50<<10, "a", "b"), entry(50<<10, "maxBulkPubBytes", "1000000")
	for name, tt := range map[string]struct {
		description library.Description
		entries     entries
		want        int
		wantLimit   string
	}{
		"size":       {library.ServiceBus, entries{large, large, large}, 2, "131072"},
		"own limit":  {library.ServiceBus, entries{allowed, allowed, allowed}, 3, "1000000"},
		"session":    {library.ServiceBus, entries{entry(1, "SessionId", "a"), entry(1, "SessionId", "a"), entry(1, "SessionId", "b")}, 2, "131072"},
		"no session": {library.ServiceBus, entries{entry(1, "a", "b"), entry(1, "a", "c"), entry(1, "SessionId", "")}, 2, "131072"},
		"partition":  {library.EventHubs, entries{entry(1, "a", "b"), entry(1, "a", "c"), entry(1, "partitionKey", "b")}, 2, "131072"},
	} {
		inner := new(publisher)
		d := tt.description.Wrap(func(logger.Logger) contrib.PubSub { return inner })(nil)
		require.Equal(t, tt.want, d.(broker.Declarer).Behaviour().BatchLen(tt.entries), name)
		_, err := d.(contrib.BulkPublisher).BulkPublish(t.Context(), &contrib.BulkPublishRequest{Entries: tt.entries[:tt.want]})
		require.NoError(t, err)
		require.Len(t, inner.last.Entries, tt.want, name)
		require.Equal(t, tt.wantLimit, inner.last.Metadata["maxBulkPubBytes"], name)
	}
}
