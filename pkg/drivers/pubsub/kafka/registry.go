package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/dapr/kit/metadata"
	"github.com/riferrei/srclient"
)

// prefixSize is the length of what precedes an Avro value: a zero, and the ID of its schema.
const prefixSize = 5

var (
	errNoRegistry = errors.New("valueSchemaType is Avro, but the component has no schema registry: set schemaRegistryURL")
	// errRegistryFails is in the errors after which the same request to the registry may succeed.
	errRegistryFails = errors.New("the schema registry fails")
)

// wantsAvro reads valueSchemaType from the metadata of an event or a subscription.
func wantsAvro(options map[string]string) (avro bool, err error) {
	if value, set := metadata.GetMetadataProperty(options, schemaOption); set {
		err = choose(&avro, schemaOption, value, "Avro or None", map[string]bool{"avro": true, "none": false})
	}
	return avro, err
}

// registry converts between JSON and Avro, with the schemas of a Confluent Schema Registry. It is nil without one.
type registry struct {
	settings *settings
	// byID decodes, and bySubject encodes. The second one caches nothing, because it would keep a latest schema for ever.
	byID, bySubject *srclient.SchemaRegistryClient
	// latest has a *latestSchema for each topic, if schemas are cached.
	latest sync.Map
}

type latestSchema struct {
	*srclient.Schema
	expires time.Time
}

func newRegistry(s *settings) *registry {
	if s.SchemaRegistryURL == "" {
		return nil
	}
	newClient := func(caching bool) *srclient.SchemaRegistryClient {
		client := srclient.NewSchemaRegistryClient(s.SchemaRegistryURL)
		client.CachingEnabled(caching)
		client.CodecCreationEnabled(true)
		client.CodecJsonEnabled(!s.UseAvroJSON)
		if s.SchemaRegistryAPIKey != "" {
			client.SetCredentials(s.SchemaRegistryAPIKey, s.SchemaRegistryAPISecret)
		}
		return client
	}
	return &registry{settings: s, byID: newClient(s.SchemaCaching), bySubject: newClient(false)}
}

// encode applies the latest schema of the topic.
func (r *registry) encode(topic string, text []byte) ([]byte, error) {
	if r == nil {
		return nil, errNoRegistry
	}
	schema, err := r.latestOf(topic)
	if err != nil {
		return nil, err
	}
	native, _, err := schema.Codec().NativeFromTextual(text)
	if err != nil {
		return nil, fmt.Errorf("the event does not match the schema %d: %w", schema.ID(), err)
	}
	return schema.Codec().BinaryFromNative(binary.BigEndian.AppendUint32([]byte{0}, uint32(schema.ID())), native)
}

func (r *registry) latestOf(topic string) (*latestSchema, error) {
	if cached, ok := r.latest.Load(topic); ok && time.Now().Before(cached.(*latestSchema).expires) {
		return cached.(*latestSchema), nil
	}
	subject := topic + "-value"
	schema, err := r.bySubject.GetLatestSchema(subject)
	if response, ok := errors.AsType[srclient.Error](err); ok && response.Code/100 == http.StatusNotFound {
		return nil, fmt.Errorf("the schema registry has no subject %s: %w", subject, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w for the subject %s: %w", errRegistryFails, subject, err)
	}
	latest := &latestSchema{Schema: schema, expires: time.Now().Add(r.settings.LatestSchemaTTL)}
	if r.settings.SchemaCaching {
		r.latest.Store(topic, latest)
	}
	return latest, nil
}

// decode applies the schema that the value names.
func (r *registry) decode(value []byte) ([]byte, error) {
	if r == nil {
		return nil, errNoRegistry
	}
	if len(value) < prefixSize {
		return nil, errors.New("the value is too short for Avro")
	}
	id := int(binary.BigEndian.Uint32(value[1:prefixSize]))
	schema, err := r.byID.GetSchema(id)
	if err != nil {
		return nil, fmt.Errorf("get the schema %d from the schema registry: %w", id, err)
	}
	native, _, err := schema.Codec().NativeFromBinary(value[prefixSize:])
	if err != nil {
		return nil, fmt.Errorf("the value does not match the schema %d: %w", id, err)
	}
	return schema.Codec().TextualFromNative(nil, native)
}
