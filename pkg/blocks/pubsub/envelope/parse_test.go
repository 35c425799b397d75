package envelope

import (
	"bytes"
	"cmp"
	"encoding/json"
	"testing"
	"unicode/utf8"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

func TestCloudEventsInBinaryMode(t *testing.T) {
	for _, data := range []string{"\x00", `{"id":"other"}`} {
		e, err := Parse(&contrib.NewMessage{Data: []byte(data), Metadata: map[string]string{
			"content-type": "application/octet-stream", "ce_specversion": "1.0", "ce_id": "1", "ce_type": "order", "ce_source": "/shop", "ce_traceparent": "p", "other": "x",
		}}, "", "p", "t", false)
		require.NoError(t, err)
		for field, want := range map[string]string{"id": "1", "type": "order", "source": "/shop", "topic": "t", "other": ""} {
			require.Equal(t, want, e.Text(field), field)
		}
		require.Equal(t, data, string(e.Data()))
		require.Equal(t, "p", e.Trace.Parent)
	}
}

func TestDataOfCloudEventsInBinaryMode(t *testing.T) {
	for _, tt := range []struct{ contentType, body, data, id string }{
		{"application/json", `{"n":1}`, `{"n":1}`, "1"},
		{"application/vnd.order+json; charset=utf-8", `[1]`, `[1]`, "1"},
		{"text/plain", `{"n":1}`, "", "1"},
		{"", `{"n":1}`, "", "1"},
		{"application/json", `{"specversion":"1.0","id":"own","data":2}`, "2", "own"},
		{"application/cloudevents+json", `{"id":"own","data":2}`, "2", "own"},
	} {
		headers := map[string]string{"content-type": tt.contentType, "ce_specversion": "1.0", "ce_id": "1"}
		e, err := Parse(&contrib.NewMessage{Data: []byte(tt.body), Metadata: headers}, "", "p", "t", false)
		require.NoError(t, err)
		require.Equal(t, tt.id, e.ID(), tt)
		require.Equal(t, tt.data, string(e.At("data")), tt)
		if tt.id == "1" {
			require.Equal(t, tt.body, string(e.Data()), tt)
			require.Equal(t, cmp.Or(tt.contentType, OctetStream), e.Text("datacontenttype"), tt)
		}
	}
}

// A gRPC app gets the bytes that were published.
func FuzzData(f *testing.F) {
	for _, contentType := range []string{"", "text/plain", "image/png", "application/x-protobuf", "application/json", "application/ld+json"} {
		for _, data := range []string{"", "a", "\xff\x00", `{"a":"<\u00e4>"}`, `"text"`, "1", "\"\xc3\"", "\u2028\x01"} {
			f.Add(contentType, []byte(data))
		}
	}
	f.Fuzz(func(t *testing.T, contentType string, data []byte) {
		var compact bytes.Buffer
		changes := utf8.Valid(data) && (json.Compact(&compact, data) != nil || !bytes.Equal(compact.Bytes(), data) || bytes.HasPrefix(data, []byte(`"`)) && bytes.ContainsAny(data, `{[\`))
		if IsCloudEvent(contentType) || jsonbody.IsType(contentType) && changes {
			t.Skip("JSON is kept as a value")
		}
		body, err := New(&Event{Data: data, ContentType: contentType}, Options{AppID: "app", Topic: "t"})
		require.NoError(t, err)
		e, err := Parse(&contrib.NewMessage{Data: body}, "", "p", "t", false)
		require.NoError(t, err)
		require.Equal(t, string(data), string(e.Data()))
	})
}

// The first release wrote these types as text, and brokers still have such events.
func TestOtherJSONTypesAsText(t *testing.T) {
	e, err := Parse(&contrib.NewMessage{Data: []byte(`{"datacontenttype":"application/ld+json","data":"{\"a\": 1}"}`)}, "", "p", "t", false)
	require.NoError(t, err)
	require.Equal(t, `{"a": 1}`, string(e.Data()))
}
