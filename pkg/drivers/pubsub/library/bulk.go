package library

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

const (
	// defaultBatchBytes is the size of a batch unless the request has maxBulkPubBytes. All tiers of Azure accept it.
	defaultBatchBytes = 128 << 10
	// entryOverhead and fieldOverhead are more than AMQP adds to an entry and to a field of its metadata, in bytes.
	entryOverhead = 192
	fieldOverhead = 16
)

// bulkDriver is a driver with its own bulk publish. Service Bus and Event Hubs refuse a whole batch that is too large, or
// that is for several partitions.
type bulkDriver struct {
	*driver
	publisher contrib.BulkPublisher
}

// Behaviour implements broker.Declarer.
func (d *bulkDriver) Behaviour() broker.Behaviour {
	b := d.behaviour
	b.BatchLen = d.batchLen
	return b
}

func (d *bulkDriver) batchLen(entries []contrib.BulkMessageEntry) int {
	first := entries[0]
	free := batchBytes(first) - overhead(first) // the envelope of a batch repeats the first entry's properties
	for i, e := range entries {
		free -= len(e.Event) + overhead(e)
		differs := slices.ContainsFunc(d.description.sameInBatch, func(name string) bool {
			value, set := e.Metadata[name]
			firstValue, firstSet := first.Metadata[name]
			return value != firstValue || set != firstSet // an empty SessionId names a session
		})
		refused := d.description.refusesBatch != nil && d.description.refusesBatch(e)
		if differs || refused || free < 0 {
			return i
		}
	}
	return len(entries)
}

// hasInvalidTime reports whether the driver of Service Bus cannot read the time for which the entry is scheduled.
func hasInvalidTime(e contrib.BulkMessageEntry) bool {
	text := e.Metadata["ScheduledEnqueueTimeUtc"]
	return text != "" && !slices.ContainsFunc([]string{http.TimeFormat, time.RFC3339}, func(layout string) bool {
		_, err := time.Parse(layout, text)
		return err == nil
	})
}

// batchBytes returns the size limit of the batch that begins with the entry.
func batchBytes(first contrib.BulkMessageEntry) int {
	limit, err := strconv.Atoi(first.Metadata[metadata.MaxBulkPubBytesKey])
	if err != nil || limit <= 0 {
		return defaultBatchBytes
	}
	return limit
}

func overhead(e contrib.BulkMessageEntry) int {
	size := entryOverhead + len(e.ContentType)
	for name, value := range e.Metadata {
		size += fieldOverhead + len(name) + len(value)
	}
	return size
}

// BulkPublish implements contrib.BulkPublisher.
func (d *bulkDriver) BulkPublish(ctx context.Context, req *contrib.BulkPublishRequest) (contrib.BulkPublishResponse, error) {
	if len(req.Entries) == 0 {
		return contrib.BulkPublishResponse{}, nil
	}
	limited := *req
	limited.Metadata = broker.WithDefaults(req.Metadata, map[string]string{metadata.MaxBulkPubBytesKey: strconv.Itoa(batchBytes(req.Entries[0]))})
	return d.publisher.BulkPublish(ctx, &limited)
}
