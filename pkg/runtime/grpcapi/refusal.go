package grpcapi

import (
	"context"
	"path"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
)

// recordCall notes for the symptoms how a call has ended. request is its first message, or nil. mayWait is true for a
// call that a healthy client may leave before it ends.
func (s *Server) recordCall(ctx context.Context, fullMethod string, request any, mayWait bool, err error) {
	if s.symptoms == nil || err == nil && !s.symptoms.Refusing() || isIntrospection(ctx) {
		return
	}
	m, known := s.methods[fullMethod]
	if !known { // the caller has chosen the name, and the call goes to an app
		s.symptoms.RecordRequest(diagnostics.Request{Operation: "gRPC proxying", Err: err, IsRelayed: true})
		return
	}
	component := ""
	if message, ok := request.(proto.Message); ok {
		component = componentOf(message.ProtoReflect())
	}
	s.symptoms.RecordRequest(diagnostics.Request{
		Operation: path.Base(fullMethod), Component: component, Err: err,
		IsRelayed: m.operation.Group == proxied.Group, WasLeftWaiting: mayWait && hasLeft(ctx),
	})
}

// waitsForWorkflow reports whether a method responds only when a workflow instance has started or ended.
func waitsForWorkflow(fullMethod string) bool {
	return strings.HasPrefix(path.Base(fullMethod), "WaitForInstance")
}

// hasLeft reports whether the client has canceled a call, or its deadline has passed.
func hasLeft(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	isLate := hasDeadline && !time.Now().Before(deadline)
	return isLate || ctx.Err() != nil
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
