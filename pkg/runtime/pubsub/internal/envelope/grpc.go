package envelope

import (
	"cmp"
	"strings"

	contrib "github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventmetadata"
)

// Request returns the event for an app that speaks gRPC.
func (e *CloudEvent) Request(pubsub, path string) *runtimev1.TopicEventRequest {
	return &runtimev1.TopicEventRequest{
		Id: e.ID(), Source: e.Text(contrib.SourceField), Type: e.Text(contrib.TypeField), SpecVersion: e.Text(contrib.SpecVersionField),
		DataContentType: e.Text(contrib.DataContentTypeField), Data: e.Data(), Topic: e.Topic,
		PubsubName: pubsub, Path: path, Extensions: e.extensions(),
	}
}

// StreamedRequest returns the event for a streaming subscription. A stream has no headers for each event, so the
// metadata is among the extensions.
func (e *CloudEvent) StreamedRequest(pubsub, path string) *runtimev1.TopicEventRequest {
	request := e.Request(pubsub, path)
	if request.Extensions == nil {
		request.Extensions = &structpb.Struct{Fields: make(map[string]*structpb.Value)}
	}
	for name, value := range e.Metadata() { // protobuf refuses invalid text
		request.Extensions.Fields[eventmetadata.Prefix+strings.ToValidUTF8(name, "\uFFFD")] = structpb.NewStringValue(strings.ToValidUTF8(value, "\uFFFD"))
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

// CallbackTopic returns the topic by which a gRPC app finds the handler of the event.
func (e *CloudEvent) CallbackTopic() string { return cmp.Or(e.Wildcard, e.Topic) }
