package grpcapi

import (
	"context"
	"path"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// recordCall notes for the symptoms how a call has ended. request is its first message, or nil.
func (s *Server) recordCall(ctx context.Context, fullMethod string, request any, err error) {
	if s.symptoms == nil || err == nil && !s.symptoms.Refusing() || isIntrospection(ctx) {
		return
	}
	m, known := s.methods[fullMethod]
	if !known { // the caller has chosen the name, and the call goes to an app
		s.symptoms.RecordRequest("gRPC proxying", "", err, true)
		return
	}
	component := ""
	if message, ok := request.(proto.Message); ok {
		component = componentOf(message.ProtoReflect())
	}
	s.symptoms.RecordRequest(path.Base(fullMethod), component, err, m.operation.Group == proxied.Group)
}

var (
	// componentFields are the fields in which the requests of the Dapr service name a component, the likeliest first.
	componentFields = []protoreflect.Name{"store_name", "pubsub_name", "component_name", "name"}
	// headerFields hold those fields in the first message of a stream.
	headerFields = []protoreflect.Name{"options", "initial_request"}
)

// componentOf returns what may be the name of the component that a request is for, or "".
func componentOf(request protoreflect.Message) string {
	fields := request.Descriptor().Fields()
	for _, name := range componentFields {
		if f := fields.ByName(name); f != nil && f.Kind() == protoreflect.StringKind && !f.IsList() {
			return request.Get(f).String()
		}
	}
	for _, name := range headerFields {
		if f := fields.ByName(name); f != nil && f.Message() != nil && f.Cardinality() != protoreflect.Repeated {
			return componentOf(request.Get(f).Message())
		}
	}
	return ""
}
