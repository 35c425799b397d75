package library

import (
	"cmp"
	"context"
	"reflect"
	"strings"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

// batcher publishes several entries with the client of an open driver that has no bulk publish of its own. It is safe
// for concurrent use.
type batcher interface {
	// batchLen is broker.Behaviour.BatchLen.
	batchLen(entries []contrib.BulkMessageEntry) int
	// publish sends the entries in every order that the broker promises. It sets the error of each one that the broker may
	// not have at its index in errs, and returns when the context ends.
	publish(ctx context.Context, req *contrib.BulkPublishRequest, errs []error)
}

// isOfLibrary reports whether the driver is the library's own, whose fields a batcher knows.
func isOfLibrary(driver contrib.PubSub) bool {
	return strings.HasPrefix(reflect.Indirect(reflect.ValueOf(driver)).Type().PkgPath(), "github.com/dapr/components-contrib/")
}

// batcherDriver is a driver with a batcher.
type batcherDriver struct {
	*driver
	batcher batcher
}

// Init implements contrib.PubSub.
func (d *batcherDriver) Init(ctx context.Context, m contrib.Metadata) error {
	if err := d.driver.Init(ctx, m); err != nil {
		return err
	}
	d.batcher = d.description.newBatcher(d.PubSub)
	return nil
}

// Behaviour implements broker.Declarer.
func (d *batcherDriver) Behaviour() broker.Behaviour {
	b := d.behaviour
	b.BatchLen = func(entries []contrib.BulkMessageEntry) int { return d.batcher.batchLen(entries) }
	return b
}

// BulkPublish implements contrib.BulkPublisher.
func (d *batcherDriver) BulkPublish(ctx context.Context, req *contrib.BulkPublishRequest) (contrib.BulkPublishResponse, error) {
	if len(req.Entries) == 0 {
		return contrib.BulkPublishResponse{}, nil
	}
	errs := make([]error, len(req.Entries))
	d.batcher.publish(ctx, req, errs)
	return bulkResult(req, errs)
}

// bulkResult returns the entries that have an error at their index, and the first of these errors.
func bulkResult(req *contrib.BulkPublishRequest, errs []error) (res contrib.BulkPublishResponse, first error) {
	for i, err := range errs {
		if err != nil {
			res.FailedEntries = append(res.FailedEntries, contrib.BulkPublishResponseFailedEntry{EntryId: req.Entries[i].EntryId, Error: err})
			first = cmp.Or(first, err)
		}
	}
	return res, first
}

// single returns the request that publishes one entry of a bulk request.
func single(req *contrib.BulkPublishRequest, e contrib.BulkMessageEntry) *contrib.PublishRequest {
	return &contrib.PublishRequest{PubsubName: req.PubsubName, Topic: req.Topic, Data: e.Event, Metadata: e.Metadata, ContentType: &e.ContentType}
}

// failAll sets all errors to a retriable one.
func failAll(errs []error, err error) {
	for i := range errs {
		errs[i] = contrib.NewRetriableError(err)
	}
}
