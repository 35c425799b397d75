package grpcapi

import (
	"cmp"
	"context"
	"strings"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
)

// Methods are the methods of the Dapr service that one building block
// implements.
type Methods struct {
	// Group names the methods in the Configuration's API allow and deny lists,
	// such as "state".
	Group string
	// Groups names the methods that are in another group.
	Groups map[string]string
	// ErrorCategory is the category of the methods' errors in
	// dapr_error_code_total. The default is Group.
	ErrorCategory string
	// Names are the methods, such as "GetState".
	Names []string
	// Server implements at least the methods in Names.
	Server runtimev1.DaprServer
	// Added and AddedStreams are methods that Dapr 1.19 adds to the service. Server and Names do not have them.
	Added        []grpc.MethodDesc
	AddedStreams []grpc.StreamDesc
	// Check gets each unary request before its handler, and refuses it by returning an error. It may be nil.
	Check func(request proto.Message) error
}

// Operations returns what the allow and deny lists know about each method.
func (m Methods) Operations() map[string]apifilter.Operation {
	all := make(map[string]apifilter.Operation)
	for _, name := range m.Names {
		all[name] = m.Operation(name)
	}
	for _, d := range m.Added {
		all[d.MethodName] = m.Operation(d.MethodName)
	}
	for _, d := range m.AddedStreams {
		all[d.StreamName] = m.Operation(d.StreamName)
	}
	return all
}

// Operation returns what the allow and deny lists know about a method.
func (m Methods) Operation(name string) apifilter.Operation {
	return apifilter.Operation{Protocol: apifilter.GRPC, Group: cmp.Or(m.Groups[name], m.Group), Version: version(name)}
}

const (
	service = "dapr.proto.runtime.v1.Dapr"
	prefix  = "/" + service + "/"
)

// method describes one method of the Dapr service or of a Service.
type method struct {
	// operation is checked against the allow and deny lists. It is empty if no
	// building block implements the method.
	operation     apifilter.Operation
	errorCategory string
	untraced      bool
	tooLarge      func(request any)
	check         func(request proto.Message) error
}

// register registers one Dapr service that passes each method to its building
// block. It returns all methods by their full names. It panics if a name is
// unknown or two blocks implement it, because that is a mistake in the program.
func register(s grpc.ServiceRegistrar, blocks []Methods) map[string]method {
	methods := make(map[string]method)
	servers := make(map[string]runtimev1.DaprServer)
	desc := grpc.ServiceDesc{ServiceName: service, HandlerType: (*any)(nil), Metadata: runtimev1.Dapr_ServiceDesc.Metadata}
	for _, b := range blocks {
		for name, operation := range b.Operations() {
			if _, taken := methods[prefix+name]; taken {
				panic("grpcapi: two building blocks implement " + name)
			}
			methods[prefix+name] = method{operation: operation, errorCategory: cmp.Or(b.ErrorCategory, b.Group), check: b.Check}
		}
		for _, name := range b.Names {
			servers[name] = b.Server
		}
		desc.Methods, desc.Streams = append(desc.Methods, b.Added...), append(desc.Streams, b.AddedStreams...)
	}
	// take returns the server of a method and removes it from servers.
	take := func(name string) runtimev1.DaprServer {
		server := servers[name]
		delete(servers, name)
		if server == nil {
			methods[prefix+name] = method{}
			return runtimev1.UnimplementedDaprServer{}
		}
		return server
	}
	for _, m := range runtimev1.Dapr_ServiceDesc.Methods {
		server, call := take(m.MethodName), m.Handler
		m.Handler = func(_ any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
			return call(server, ctx, decode, interceptor)
		}
		desc.Methods = append(desc.Methods, m)
	}
	for _, m := range runtimev1.Dapr_ServiceDesc.Streams {
		server, call := take(m.StreamName), m.Handler
		m.Handler = func(_ any, stream grpc.ServerStream) error { return call(server, stream) }
		desc.Streams = append(desc.Streams, m)
	}
	for name := range servers {
		panic("grpcapi: the Dapr service has no method " + name)
	}
	s.RegisterService(&desc, struct{}{})
	return methods
}

// refusedMethods returns the errors for the methods that cannot be called.
func refusedMethods(methods map[string]method, f apifilter.Filter) map[string]error {
	refused := make(map[string]error)
	for name, m := range methods {
		switch {
		case m.operation.Group == "":
			refused[name] = diagnostics.StatusRefusal(codes.Unimplemented, "method "+strings.TrimPrefix(name, prefix)+" is not available yet")
		case !f.Allows(m.operation):
			refused[name] = errNotAllowed
		}
	}
	return refused
}

var errNotAllowed = diagnostics.StatusRefusal(codes.Unimplemented, "requested endpoint is not available: the Configuration's API lists do not allow it")

// proxied is the operation of calling an app's own gRPC service through the
// sidecar.
var proxied = apifilter.Operation{Protocol: apifilter.GRPC, Group: "invoke", Version: "v1"}

// version returns a method's version in the allow and deny lists: "v1alpha1"
// for "TryLockAlpha1", "v1" for a stable method.
func version(name string) string {
	for _, suffix := range []string{"Alpha1", "Alpha2", "Beta1"} {
		if strings.HasSuffix(name, suffix) {
			return "v1" + strings.ToLower(suffix)
		}
	}
	return "v1"
}
