package library

import (
	"cmp"
	"context"
	"slices"
	"time"

	gcp "cloud.google.com/go/pubsub" //nolint:staticcheck // the library's driver has a client of this version
	contrib "github.com/dapr/components-contrib/pubsub"
	gcpdriver "github.com/dapr/components-contrib/pubsub/gcp/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	gcpClientField      = unexported.Declare[*gcp.Client]("client", unexported.MadeBy(gcpdriver.NewGCPPubSub))
	gcpOrderedField     = unexported.Declare[bool]("metadata.EnableMessageOrdering", unexported.MadeBy(gcpdriver.NewGCPPubSub))
	gcpOrderingKeyField = unexported.Declare[string]("metadata.OrderingKey", unexported.MadeBy(gcpdriver.NewGCPPubSub))
)

// gcpParallel is how many requests go to Google at once. Each ordering key needs its own.
const gcpParallel = 100

// gcpBatcher uses the batches of Google's client, which keep the order within each ordering key.
type gcpBatcher struct {
	driver     contrib.PubSub
	client     *gcp.Client
	ordered    bool
	defaultKey string
}

func newGCPBatcher(driver contrib.PubSub) batcher {
	return &gcpBatcher{
		driver:     driver,
		client:     *gcpClientField.Of(driver),
		ordered:    *gcpOrderedField.Of(driver),
		defaultKey: *gcpOrderingKeyField.Of(driver),
	}
}

// batchLen leaves an empty entry alone, because Google refuses the whole request for it.
func (*gcpBatcher) batchLen(entries []contrib.BulkMessageEntry) int {
	empty := slices.IndexFunc(entries, func(e contrib.BulkMessageEntry) bool { return len(e.Event) == 0 })
	if empty < 0 {
		return len(entries)
	}
	return empty
}

func (b *gcpBatcher) publish(ctx context.Context, req *contrib.BulkPublishRequest, errs []error) {
	// The first entry goes through the driver, which creates the topic.
	errs[0] = b.driver.Publish(ctx, single(req, req.Entries[0]))
	if err := ctx.Err(); err != nil { // the client would send the others nevertheless
		failAll(errs[1:], err)
		return
	}
	topic := b.client.Topic(req.Topic)
	topic.EnableMessageOrdering = b.ordered
	topic.PublishSettings.CountThreshold = gcp.MaxPublishRequestCount
	topic.PublishSettings.NumGoroutines = gcpParallel
	if deadline, ok := ctx.Deadline(); ok {
		topic.PublishSettings.Timeout = time.Until(deadline)
	}
	var results []*gcp.PublishResult
	for _, e := range req.Entries[1:] {
		message := &gcp.Message{Data: e.Event}
		if b.ordered {
			message.OrderingKey = cmp.Or(e.Metadata["orderingKey"], b.defaultKey)
		}
		results = append(results, topic.Publish(ctx, message))
	}
	for i, result := range results {
		_, errs[i+1] = result.Get(ctx)
	}
}
