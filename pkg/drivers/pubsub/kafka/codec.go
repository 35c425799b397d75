package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strconv"

	"github.com/dapr/components-contrib/pubsub"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The metadata of a received event.
const (
	keyKey       = "__key"
	topicKey     = "__topic"
	partitionKey = "__partition"
	offsetKey    = "__offset"
	timestampKey = "__timestamp"
)

// The metadata of a published event.
const (
	keyOption       = "partitionKey"
	partitionOption = "partitionNumber"
	schemaOption    = "valueSchemaType"
)

// tombstone is the data of an event whose record has no value.
const tombstone = "null"

// codec converts between events and records.
type codec struct {
	settings *settings
	registry *registry
}

func newCodec(s *settings) *codec { return &codec{settings: s, registry: newRegistry(s)} }

// encode returns the record for an event. Its metadata also becomes headers.
func (c *codec) encode(topic string, data []byte, metadata map[string]string) (*kgo.Record, error) {
	value, err := c.encodeValue(topic, data, metadata)
	if err != nil {
		return nil, err
	}
	r := c.newRecord(topic, value, metadata)
	if size, limit := recordSize(r), c.settings.MaxMessageBytes; size > limit {
		return nil, fmt.Errorf("the event has %d bytes with its envelope and metadata, and maxMessageBytes is %d", size, limit)
	}
	if text, set := metadata[partitionOption]; set {
		n, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			return nil, fmt.Errorf("the metadata partitionNumber is %.20q, and must be a number from 0", text)
		}
		r.Context = withChoice(context.Background(), choice{partition: int(n)})
	}
	return r, nil
}

// encodeDeadLetter is encode for an event whose metadata was meant for another topic. It leaves out what does not fit.
func (c *codec) encodeDeadLetter(topic string, data []byte, metadata map[string]string) (*kgo.Record, error) {
	value, err := c.encodeValue(topic, data, metadata)
	if errors.Is(err, errRegistryFails) {
		return nil, err
	}
	if err != nil {
		value = data
		metadata = maps.Clone(metadata)
		delete(metadata, schemaOption)
	}
	r := c.newRecord(topic, value, metadata)
	if n, err := strconv.ParseUint(metadata[partitionOption], 10, 31); err == nil {
		r.Context = withChoice(context.Background(), choice{partition: int(n), wraps: true})
	}
	return r, nil
}

func (c *codec) encodeValue(topic string, data []byte, metadata map[string]string) ([]byte, error) {
	if data == nil || string(data) == tombstone {
		return nil, nil
	}
	avro, err := wantsAvro(metadata)
	if err != nil || !avro {
		return data, err
	}
	return c.registry.encode(topic, data)
}

// newRecord returns a record whose context never ends. The sender decides when the client drops it.
func (c *codec) newRecord(topic string, value []byte, metadata map[string]string) *kgo.Record {
	r := &kgo.Record{Topic: topic, Value: value, Context: context.Background()}
	for _, name := range [...]string{keyKey, keyOption} {
		if key, set := metadata[name]; set {
			r.Key = []byte(key)
		}
	}
	for name, value := range metadata {
		if !c.excludes(name) {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
	}
	return r
}

// recordSize returns the size that maxMessageBytes limits, with the longest encoding of each number.
func recordSize(r *kgo.Record) int {
	const recordOverhead, headerOverhead = 36, 10
	size := recordOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += headerOverhead + len(h.Key) + len(h.Value)
	}
	return size
}

// decode returns the event of a record. It may have to ask the schema registry.
func (c *codec) decode(r *kgo.Record, avro bool) (m *pubsub.NewMessage, err error) {
	m = &pubsub.NewMessage{Topic: r.Topic, Data: r.Value, Metadata: make(map[string]string, len(r.Headers)+5)}
	if r.Value == nil {
		m.Data = []byte(tombstone)
	} else if avro {
		if m.Data, err = c.registry.decode(r.Value); err != nil {
			return nil, err
		}
	}
	if r.Key != nil {
		m.Metadata[keyKey] = c.headerText(r.Key)
	}
	m.Metadata[topicKey] = r.Topic
	m.Metadata[partitionKey] = strconv.Itoa(int(r.Partition))
	m.Metadata[offsetKey] = strconv.FormatInt(r.Offset, 10)
	m.Metadata[timestampKey] = strconv.FormatInt(r.Timestamp.UnixMilli(), 10)
	for _, h := range r.Headers {
		if !c.excludes(h.Key) {
			m.Metadata[h.Key] = c.headerText(h.Value)
		}
	}
	return m, nil
}

func (c *codec) excludes(header string) bool {
	return c.settings.excluded != nil && c.settings.excluded.MatchString(header)
}

func (c *codec) headerText(value []byte) string {
	if c.settings.EscapeHeaders {
		return url.QueryEscape(string(value))
	}
	return string(value)
}
