package envelope

import (
	"cmp"
	"strings"

	contrib "github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// Request converts the event to the TopicEventRequest that a gRPC app receives.
func (e *CloudEvent) Request(pubsub, path string) *runtimev1.TopicEventRequest {
	return &runtimev1.TopicEventRequest{
		Id: e.ID(), Source: e.Text(contrib.SourceField), Type: e.Text(contrib.TypeField), SpecVersion: e.Text(contrib.SpecVersionField),
		DataContentType: e.Text(contrib.DataContentTypeField), Data: e.Data(), Topic: e.Topic,
		PubsubName: pubsub, Path: path, Extensions: e.extensions(),
	}
}

// StreamedRequest converts the event to the gRPC message for a streaming subscription. A stream has no headers for each
// event, so the event's metadata is added to the message's CloudEvent extensions.
func (e *CloudEvent) StreamedRequest(pubsub, path string) *runtimev1.TopicEventRequest {
	request := e.Request(pubsub, path)
	if request.Extensions == nil {
		request.Extensions = &structpb.Struct{Fields: make(map[string]*structpb.Value)}
	}
	for name, value := range e.Metadata() { // invalid UTF-8 is replaced, because protobuf refuses it in strings
		request.Extensions.Fields[events.MetadataPrefix+strings.ToValidUTF8(name, "\uFFFD")] = structpb.NewStringValue(strings.ToValidUTF8(value, "\uFFFD"))
	}
	return request
}

// extensions returns the fields of the CloudEvent for which the gRPC message has no place. The fields topic and
// pubsubname are included, because in a dead letter they say where the event was first published.
func (e *CloudEvent) extensions() *structpb.Struct {
	all, err := e.Decoded()
	if err != nil {
		return nil
	}
	s := &structpb.Struct{Fields: make(map[string]*structpb.Value)}
	for name, value := range all {
		switch name {
		case contrib.IDField, contrib.SourceField, contrib.TypeField, contrib.SpecVersionField, contrib.DataContentTypeField,
			contrib.DataField, contrib.DataBase64Field:
			continue
		}
		if v, err := structpb.NewValue(value); err == nil {
			s.Fields[name] = v
		}
	}
	return s
}

// CallbackTopic returns the name by which a gRPC app looks up the event's handler: the subscribed pattern if Wildcard
// is set, and otherwise the event's topic.
func (e *CloudEvent) CallbackTopic() string { return cmp.Or(e.Wildcard, e.Topic) }
