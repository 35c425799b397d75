package raced

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// driver is what both brokers implement.
type driver interface {
	contrib.PubSub
	contrib.BulkPublisher
	broker.Receiver
	broker.Declarer
}

func openDriver(t *testing.T, d contrib.PubSub, settings properties) driver {
	t.Helper()
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}}))
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d.(driver)
}

func publish(t *testing.T, d driver, topic, data string, more properties) {
	t.Helper()
	require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: topic, Data: []byte(data), Metadata: more}))
}

// subscription has the events of a topic. The channel is closed when they end.
type subscription struct {
	events chan *broker.Delivery
	end    func()
}

func subscribe(t *testing.T, d driver, topic string, more properties) subscription {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	events, end, err := d.Receive(ctx, contrib.SubscribeRequest{Topic: topic, Metadata: more}, false)
	require.NoError(t, err)
	s := subscription{events: make(chan *broker.Delivery, 1000)}
	var reading sync.WaitGroup
	reading.Go(func() {
		defer close(s.events)
		for event, err := range events {
			if err != nil {
				return
			}
			s.events <- event
		}
	})
	s.end = sync.OnceFunc(func() {
		cancel()
		reading.Wait()
		end()
	})
	t.Cleanup(s.end)
	return s
}

func next[T any](t *testing.T, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(eventually.Limit):
		t.Fatal("nothing arrives")
	}
	return value
}

// expect returns the next event, which must have the data.
func (s subscription) expect(t *testing.T, data string) *broker.Delivery {
	t.Helper()
	event := next(t, s.events)
	require.NotNil(t, event, "the subscription has ended")
	require.Equal(t, data, string(event.Data))
	return event
}

// numberedEntries returns entries whose ID and data are their index.
func numberedEntries(n int) []contrib.BulkMessageEntry {
	entries := make([]contrib.BulkMessageEntry, n)
	for i := range entries {
		entries[i] = contrib.BulkMessageEntry{EntryId: strconv.Itoa(i), Event: []byte(strconv.Itoa(i))}
	}
	return entries
}

// publishBulk returns the IDs of the entries that have failed.
func publishBulk(t *testing.T, d driver, topic string, entries []contrib.BulkMessageEntry) (failed []string) {
	t.Helper()
	res, err := d.BulkPublish(t.Context(), &contrib.BulkPublishRequest{Topic: topic, Entries: entries})
	for _, entry := range res.FailedEntries {
		require.Error(t, entry.Error)
		failed = append(failed, entry.EntryId)
	}
	require.Equal(t, failed != nil, err != nil, "%v", err)
	return failed
}

func openBinding(t *testing.T, b bindings.InputOutputBinding, settings properties) bindings.InputOutputBinding {
	t.Helper()
	require.NoError(t, b.Init(t.Context(), bindings.Metadata{Base: metadata.Base{Properties: settings}}))
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	return b
}

func invoke(t *testing.T, b bindings.OutputBinding, data string, more properties) {
	t.Helper()
	_, err := b.Invoke(t.Context(), &bindings.InvokeRequest{Data: []byte(data), Metadata: more})
	require.NoError(t, err)
}

// read returns the events of a binding. The app responds to each with the result.
func read(t *testing.T, b bindings.InputBinding, result error) <-chan *bindings.ReadResponse {
	t.Helper()
	events := make(chan *bindings.ReadResponse, 1000)
	require.NoError(t, b.Read(t.Context(), func(_ context.Context, event *bindings.ReadResponse) ([]byte, error) {
		events <- event
		return nil, result
	}))
	return events
}
