package kafka_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const (
	orderSchema = `{"type": "record", "name": "Order", "fields": [{"name": "item", "type": ["null", "string"]}]}`
	// hat is a zero, the ID of the schema, the branch of the union, and the text with its length.
	hat = "\x00\x00\x00\x00\x07\x02\x06hat"
)

var avro = values{"valueSchemaType": "Avro"}

type schemaRegistry struct {
	settings values
	requests atomic.Int64
	down     atomic.Bool
}

func newRegistry(t *testing.T) *schemaRegistry {
	t.Helper()
	r := new(schemaRegistry)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		r.requests.Add(1)
		key, secret, _ := request.BasicAuth()
		switch path := request.URL.Path; {
		case r.down.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case key != "key" || secret != "secret":
			w.WriteHeader(http.StatusUnauthorized)
		case path == "/subjects/orders-value/versions/latest" || path == "/schemas/ids/7":
			json.NewEncoder(w).Encode(map[string]any{"id": 7, "version": 1, "subject": "orders-value", "schema": orderSchema})
		default:
			http.Error(w, `{"error_code": 40401, "message": "not found"}`, http.StatusNotFound)
		}
	}))
	t.Cleanup(server.Close)
	r.settings = values{"schemaRegistryURL": server.URL, "schemaRegistryAPIKey": "key", "schemaRegistryAPISecret": "secret"}
	return r
}

// Settings of pubsub.kafka and bindings.kafka: schemaRegistryURL, schemaRegistryAPIKey, schemaRegistryAPISecret, useAvroJSON.
func TestAvro(t *testing.T) {
	for tagged, text := range map[string]string{"false": `{"item":"hat"}`, "true": `{"item":{"string":"hat"}}`} {
		t.Run("useAvroJSON "+tagged, func(t *testing.T) {
			forBoth(t, func(s *server) {
				settings := with(newRegistry(s.t).settings, "useAvroJSON", tagged)
				c := s.open(settings)
				require.ErrorContains(s.t, c.publish(`{"item": 1}`, avro), "does not match the schema 7")
				require.ErrorContains(s.t, s.open(with(settings, "schemaRegistryAPISecret", "wrong")).publish(text, avro), "401")
				require.NoError(s.t, c.publish(text, avro))
				require.Equal(s.t, hat, string(s.read("orders", 1)[0].Value))
				if !s.binding { // a binding has no metadata for its subscription
					c.subscribe(avro, nil).expect(text)
				}
			})
		})
	}
}

// Settings of pubsub.kafka and bindings.kafka: schemaCachingEnabled, schemaLatestVersionCacheTTL.
func TestSchemaCache(t *testing.T) {
	forBoth(t, func(s *server) {
		for _, tt := range []struct {
			name, value string
			requests    int64
		}{{"schemaCachingEnabled", "true", 1}, {"schemaCachingEnabled", "false", 3}, {"schemaLatestVersionCacheTTL", "1ns", 3}} {
			registry := newRegistry(s.t)
			c := s.open(with(registry.settings, tt.name, tt.value))
			for range 3 {
				require.NoError(s.t, c.publish(`{"item":"hat"}`, avro))
			}
			require.Equal(s.t, tt.requests, registry.requests.Load(), tt)
		}
	})
}

func TestARecordThatCannotBeDecodedIsReported(t *testing.T) {
	tier.Second(t, "waits for the driver's checks")
	t.Parallel()
	s, registry := newServer(t), newRegistry(t)
	s.write("orders", 1, hat)
	registry.down.Store(true)
	in := s.open(registry.settings).subscribe(avro, nil)
	in.awaitProblem("partition 1", "offset 0", "503")
	registry.down.Store(false)
	in.expect(`{"item":"hat"}`)
	in.awaitHealth()
}
