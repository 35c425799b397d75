package pubsub

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestEnvelope(t *testing.T) {
	b, f := open(t, nil)
	for name, tt := range map[string]struct {
		contentType, data string
		want              map[string]any // nil means that the field is missing
	}{
		"text":            {"", "hello", map[string]any{"data": "hello", "datacontenttype": "text/plain", "source": "app1", "type": "com.dapr.event.sent"}},
		"JSON":            {"application/json; charset=utf-8", `{"n":637831415180045507}`, map[string]any{"data": map[string]any{"n": json.Number("637831415180045507")}}},
		"not JSON":        {"application/json", `{"}`, map[string]any{"data": `{"}`, "datacontenttype": "application/json"}},
		"no data":         {"application/json", "", map[string]any{"data": ""}},
		"binary":          {"application/octet-stream", "\xff", map[string]any{"data": nil, "data_base64": "/w=="}},
		"invalid text":    {"text/plain", "a\xff", map[string]any{"data": nil, "data_base64": "Yf8="}},
		"invalid JSON":    {"application/json", "\"\xff\"", map[string]any{"data": nil, "data_base64": "Iv8i"}},
		"other JSON":      {"application/problem+json", `{"a":"b"}`, map[string]any{"data": map[string]any{"a": "b"}}},
		"a CloudEvent":    {"application/cloudevents+json", `{"id":"1","type":"own","topic":"other","traceid":5}`, map[string]any{"id": "1", "type": "own", "topic": "t", "specversion": "1.0", "source": "Dapr", "traceid": json.Number("5")}},
		"without id":      {"application/cloudevents+json", `{"source":null}`, map[string]any{"source": "Dapr", "traceparent": "00-00000000000000000000000000000000-0000000000000000-00", "pubsubname": "pubsub"}},
		"other CloudEven": {"Application/CloudEvents", `{"data":[1]}`, map[string]any{"data": []any{json.Number("1")}}},
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, b.Publish(t.Context(), "pubsub", "t", envelope.Event{Data: []byte(tt.data), ContentType: tt.contentType}))
			event := f.last(t)
			require.NotEmpty(t, event["id"])
			require.NotEmpty(t, event["time"])
			for field, want := range tt.want {
				require.Equal(t, want, event[field], field)
			}
		})
	}
}

func TestMetadataOfEvents(t *testing.T) {
	b, f := open(t, nil)
	publish := func(metadata map[string]string) {
		t.Helper()
		require.NoError(t, b.Publish(t.Context(), "pubsub", "t", envelope.Event{Data: []byte("x"), Metadata: metadata, Trace: envelope.Trace{Parent: "p"}}))
	}
	publish(map[string]string{"cloudevent.id": "i", "cloudevent.type": "y", "cloudevent.source": "s", "cloudevent.subject": "u", "cloudevent.topic": "no", "ttlInSeconds": "60"})
	event := f.last(t)
	for field, want := range map[string]string{"id": "i", "type": "y", "source": "s", "subject": "u", "topic": "t", "traceparent": "p", "traceid": "p"} {
		require.Equal(t, want, event[field], field)
	}
	require.NotEmpty(t, event["expiration"])

	publish(map[string]string{"rawPayload": "true"})
	last := f.published[len(f.published)-1]
	require.Equal(t, "x", string(last.Data))
	require.Equal(t, "p", last.Metadata["traceparent"])
}

func TestErrorsOfPublish(t *testing.T) {
	b, f := open(t, map[string]string{"allowedTopics": "t,u", "publishingScopes": "app1=t"})
	b.Components().NotOpen("down", errors.New("connection refused"))
	f.err = errors.New("disk full")
	cloudEvent := envelope.Event{ContentType: "application/cloudevents+json"}
	for _, tt := range []struct {
		pubsub, topic string
		event         envelope.Event
		http          int
		grpc          codes.Code
		code, message string
	}{
		{"other", "t", envelope.Event{}, 404, codes.InvalidArgument, codeNotFound, "pubsub other is not found"},
		{"", "t", envelope.Event{}, 404, codes.InvalidArgument, codeNoName, "pubsub name is empty"},
		{"down", "t", envelope.Event{}, 500, codes.FailedPrecondition, codeNotConfigured, "pubsub down is not ready: connection refused"},
		{"pubsub", "", envelope.Event{}, 404, codes.InvalidArgument, codeNoTopic, "topic is empty in pubsub pubsub"},
		{"pubsub", "u", envelope.Event{}, 403, codes.PermissionDenied, "ERR_PUBSUB_FORBIDDEN", "topic u is not allowed for app id app1"},
		{"pubsub", "t", envelope.Event{Metadata: map[string]string{"rawPayload": "yes please"}}, 400, codes.InvalidArgument, codeMetadata, "failed deserializing metadata. Error: rawPayload value must be a valid boolean: actual is 'yes please'"},
		{"pubsub", "t", cloudEvent, 500, codes.InvalidArgument, codeCloudEvent, "cannot create cloudevent"},
		{"pubsub", "t", envelope.Event{}, 500, codes.Internal, codePublish, "error when publish to topic t in pubsub pubsub: disk full"},
	} {
		err := b.Publish(t.Context(), tt.pubsub, tt.topic, tt.event)
		var e *apierror.Error
		require.ErrorAs(t, err, &e, tt.message)
		require.Equal(t, tt.message, e.Message)
		require.Equal(t, tt.http, e.HTTP, tt.message)
		require.Equal(t, tt.grpc, e.GRPC, tt.message)
		require.Equal(t, tt.code, e.Code)
	}
	for _, data := range []string{"null", "[]", `"text"`, "5", "{} {}", `{"}`} {
		cloudEvent.Data = []byte(data)
		require.ErrorContains(t, b.Publish(t.Context(), "pubsub", "t", cloudEvent), "cannot create cloudevent", data)
	}
}

// The values are those of Dapr 1.18.1, with more metadata in places.
func TestErrorDetails(t *testing.T) {
	b, f := open(t, map[string]string{"allowedTopics": "t"})
	f.err = errors.New("full")
	publish := func(topic string, e envelope.Event) error { return b.Publish(t.Context(), "pubsub", topic, e) }
	_, sameID := b.BulkPublish(t.Context(), "pubsub", "t", []Entry{{ID: "1"}, {ID: "1"}})
	for reason, tt := range map[string]struct {
		err  error
		want map[string]string
	}{
		"DAPR_PUBSUB_FORBIDDEN":                {publish("u", envelope.Event{}), map[string]string{"topic": "u", "error": "topic u is not allowed for app id app1"}},
		"DAPR_PUBSUB_METADATA_DESERIALIZATION": {publish("t", envelope.Event{Metadata: map[string]string{"rawPayload": "x"}}), map[string]string{"rawPayload": "x"}},
		"DAPR_PUBSUB_CLOUD_EVENT_CREATION":     {publish("t", envelope.Event{ContentType: envelope.ContentType}), map[string]string{"appID": "app1"}},
		"DAPR_PUBSUB_PUBLISH_MESSAGE":          {publish("t", envelope.Event{}), map[string]string{"topic": "t", "error": "full"}},
		"DAPR_PUBSUB_MARSHAL_EVENTS":           {sameID, map[string]string{"appID": "app1", "error": "entryId is duplicated or not present for entry"}},
	} {
		details := apierror.From(tt.err).GRPCStatus().Details()
		require.Len(t, details, 2, reason)
		require.Equal(t, reason, details[0].(*errdetails.ErrorInfo).GetReason())
		require.Subset(t, details[0].(*errdetails.ErrorInfo).GetMetadata(), tt.want, reason)
		require.Equal(t, tt.err.Error(), details[1].(*errdetails.ResourceInfo).GetDescription(), reason)
	}
}

func TestNamespacesDoNotShareTopics(t *testing.T) {
	for namespace, want := range map[string]string{"ns1": "ns1orders", "": "defaultorders"} {
		b := New(Options{AppID: "app1", Namespace: namespace, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app1")})
		require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "pubsub", Type: "pubsub.fake", Version: "v1", Namespaced: true}))
		require.NoError(t, b.Publish(t.Context(), "pubsub", "orders", envelope.Event{}))
		require.Equal(t, want, lastFake.published[0].Topic)
		require.Equal(t, "orders", lastFake.last(t)["topic"])
	}
}

func TestThePrefixOfTestsIsOnlyForTests(t *testing.T) {
	b, f := open(t, map[string]string{"daprTestTopicPrefix": "other."})
	require.NoError(t, b.Publish(t.Context(), "pubsub", "orders", envelope.Event{}))
	require.Equal(t, "orders", f.published[0].Topic)
}

func TestAnEventDoesNotBelongToTheTurnThatPublishesIt(t *testing.T) {
	const state = "dapr-turn=7,a=b"
	for _, raw := range []string{"true", "false"} {
		e := &envelope.Event{Trace: envelope.Trace{Parent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", State: state}, Metadata: map[string]string{"rawPayload": raw}}
		message, err := new(Block).encode(new(broker.Broker), "placed", e, time.Time{})
		require.NoError(t, err)
		stored := string(message) + e.Metadata["tracestate"]
		assert.Contains(t, stored, "a=b")
		assert.NotContains(t, stored, "dapr-turn")
	}
}
