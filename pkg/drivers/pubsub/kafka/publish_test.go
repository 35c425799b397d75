package kafka_test

import (
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

func headers(r *kgo.Record) values {
	all := make(values)
	for _, h := range r.Headers {
		all[h.Key] = string(h.Value)
	}
	return all
}

// Settings of pubsub.kafka and bindings.kafka: escapeHeaders, excludeHeaderMetaRegex.
func TestHeadersAndMetadata(t *testing.T) {
	forBoth(t, func(s *server) {
		options := values{"partitionKey": "a b", "partitionNumber": "1", "note": "x/y", "secretOut": "1", "secretIn": "2"}
		require.NoError(s.t, s.open(values{"excludeHeaderMetaRegex": "Out$"}).publish("null", options))
		r := s.read("orders", 1)[0]
		delete(options, "secretOut")
		require.Equal(s.t, options, headers(r))
		require.Nil(s.t, r.Value, "null is a tombstone")

		m := s.open(values{"excludeHeaderMetaRegex": "^secret|^partition", "escapeHeaders": "true"}).subscribe(nil, nil).next()
		require.Equal(s.t, "null", string(m.Data))
		require.NotEmpty(s.t, m.Metadata["__timestamp"])
		delete(m.Metadata, "__timestamp")
		require.Equal(s.t, values{"__key": "a+b", "__topic": "orders", "__partition": "1", "__offset": "0", "note": "x%2Fy"}, m.Metadata)
		require.Equal(s.t, "x/y", s.open(values{"consumerGroup": "other"}).subscribe(nil, nil).next().Metadata["note"])
	})
}

// Settings of pubsub.kafka and bindings.kafka: compression.
func TestCompression(t *testing.T) {
	forBoth(t, func(s *server) {
		data := strings.Repeat("x", 1000)
		codecs := []string{"none", "gzip", "snappy", "lz4", "zstd"} // in the order of their numbers
		for _, name := range codecs {
			require.NoError(s.t, s.open(values{"compression": name}).publish(data, values{"partitionNumber": "0"}))
		}
		for i, r := range s.read("orders", len(codecs)) {
			require.EqualValues(s.t, i, r.Attrs.CompressionType(), codecs[i])
		}
		require.Equal(s.t, strings.Repeat(data, len(codecs)), strings.Join(s.open(nil).subscribe(nil, nil).take(len(codecs)), ""))
	})
}

// Settings of pubsub.kafka and bindings.kafka: producerRequiredAcks.
func TestAcknowledgments(t *testing.T) {
	forBoth(t, func(s *server) {
		produced := watch[*kmsg.ProduceRequest](s, kmsg.Produce)
		for i, want := range []int16{-1, -1, 1, 0} {
			require.NoError(s.t, s.open(values{"producerRequiredAcks": []string{"", "all", "local", "none"}[i]}).publish("x", nil))
			require.Equal(s.t, want, produced.await(s.t, i+1)[i].Acks)
		}
	})
}

// Settings of pubsub.kafka and bindings.kafka: producerRetryMax.
func TestRetriesOfAPublish(t *testing.T) {
	forBoth(t, func(s *server) {
		fault := s.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: -1})
		require.ErrorContains(s.t, s.open(values{"producerRetryMax": "0"}).publish("x", nil), "NOT_ENOUGH_REPLICAS")
		require.Equal(s.t, 1, fault.Hits())
		require.ErrorContains(s.t, s.open(values{"producerRetryMax": "2"}).publish("x", nil), "NOT_ENOUGH_REPLICAS")
		require.Equal(s.t, 1+3, fault.Hits())
	})
}

// Settings of pubsub.kafka and bindings.kafka: maxMessageBytes.
func TestInvalidEvents(t *testing.T) {
	forBoth(t, func(s *server) {
		c := s.open(values{"maxMessageBytes": "100"})
		require.ErrorContains(s.t, c.publish(strings.Repeat("x", 100), nil), "maxMessageBytes is 100")
		require.ErrorContains(s.t, c.publish("x", values{"partitionNumber": "-1"}), "must be a number from 0")
		require.ErrorContains(s.t, c.publish("x", values{"partitionNumber": "2"}), "2 from 2 available")
		require.ErrorContains(s.t, c.publish("x", values{"valueSchemaType": "proto"}), "use Avro or None")
		require.NoError(s.t, c.publish("fits", nil))
		require.Equal(s.t, "fits", string(s.read("orders", 1)[0].Value))
	})
}

func TestAPublishWaitsForItsTopic(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	d := s.open(nil).Closer.(pubsub.PubSub)
	short, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	require.ErrorIs(t, d.Publish(short, &pubsub.PublishRequest{Topic: "late"}), kerr.UnknownTopicOrPartition, "the error has the cause, not the deadline")

	asked := watch[*kmsg.MetadataRequest](s, kmsg.Metadata)
	request := &pubsub.BulkPublishRequest{Topic: "late"}
	for _, n := range numbers(1, 100) {
		request.Entries = append(request.Entries, pubsub.BulkMessageEntry{EntryId: n, Event: []byte(n)})
	}
	published := make(chan error, 1)
	go func() {
		_, err := d.(pubsub.BulkPublisher).BulkPublish(t.Context(), request)
		published <- err
	}()
	asked.await(t, 7) // more than the client's own retries
	require.NoError(t, s.CreateTopic("late", 1, nil))
	require.NoError(t, <-published)
	s.open(values{"topics": "late"}).subscribe(nil, nil).expect(numbers(1, 100)...)
}

func TestACanceledCallFailsNoOther(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	d := s.open(nil).Closer.(pubsub.PubSub)
	request := &pubsub.PublishRequest{Topic: "orders", Data: []byte("x"), Metadata: values{"partitionKey": "same"}}
	fault := s.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: 2})
	impatient, cancel := context.WithCancel(t.Context())
	var calls sync.WaitGroup
	calls.Go(func() { assert.ErrorIs(t, d.Publish(impatient, request), context.Canceled) })
	require.NoError(t, fault.Wait(t.Context(), 1))
	calls.Go(func() { assert.NoError(t, d.Publish(t.Context(), request)) })
	cancel()
	calls.Wait()
}

func TestARecordThatIsTooLargeFailsAlone(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	require.NoError(t, s.CreateTopic("small", 1, values{"max.message.bytes": "1000"}))
	request := &pubsub.BulkPublishRequest{Topic: "small"}
	for _, data := range []string{"1", "2", strings.Repeat("x", 2000), "3"} {
		request.Entries = append(request.Entries, pubsub.BulkMessageEntry{EntryId: data[:1], Event: []byte(data)})
	}
	c := s.open(values{"topics": "small"})
	response, err := c.Closer.(pubsub.BulkPublisher).BulkPublish(t.Context(), request)
	require.ErrorIs(t, err, kerr.MessageTooLarge)
	require.Len(t, response.FailedEntries, 1)
	require.Equal(t, "x", response.FailedEntries[0].EntryId)
	c.subscribe(nil, nil).expect("1", "2", "3")
}

func TestDeadLetters(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	require.NoError(t, s.CreateTopic("dead", 1, values{"max.message.bytes": "20000"}))
	d := s.open(values{"maxMessageBytes": "1000"}).Closer.(interface {
		PublishDeadLetter(context.Context, *pubsub.PublishRequest) error
	})
	publish := func(size int, options values) error {
		data := make([]byte, size)
		rand.Read(data)
		return d.PublishDeadLetter(t.Context(), &pubsub.PublishRequest{Topic: "dead", Data: data, Metadata: options})
	}
	require.NoError(t, publish(10_000, nil), "only the topic's limit counts")
	require.NoError(t, publish(1, values{"partitionNumber": "5"}))
	require.NoError(t, publish(1, values{"partitionNumber": "first", "valueSchemaType": "Avro"}))
	records := s.read("dead", 3)
	require.Len(t, records[0].Value, 10_000)
	require.Equal(t, values{"partitionNumber": "first"}, headers(records[2]))

	err := publish(30_000, values{"__partition": "3", "__offset": "17"})
	require.Equal(t, events.DeadLetterRefused, events.DropReasonOf(err))
	require.ErrorContains(t, err, "offset 17 of partition 3")

	s.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.TopicAuthorizationFailed, Count: -1})
	err = publish(10_000, nil)
	require.ErrorIs(t, err, kerr.TopicAuthorizationFailed)
	require.Empty(t, events.DropReasonOf(err), "an operator can repair this")
}
