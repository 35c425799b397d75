package grpcapi

import (
	"cmp"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
)

// Service is a gRPC service that a building block offers beside the Dapr service. Its calls need
// the API token, follow the API lists, and are measured, logged and traced like all others.
type Service struct {
	// Desc is the generated description of the service, and Server implements it.
	Desc   *grpc.ServiceDesc
	Server any
	// Group names all its methods in the Configuration's API allow and deny lists, such as
	// "workflows", and is the category of their errors in dapr_error_code_total. It is required.
	Group string
	// Version is their version in these lists. The default is "v1".
	Version string
	// Untraced names the methods whose calls get no span, such as "Hello".
	Untraced []string
	// TooLarge gets each unary request that is refused for its size; see Options.ExplainLimit. It may be nil.
	TooLarge func(request any)
	// Check gets each unary request before its handler, and refuses it by returning an error. It may be nil.
	Check func(request proto.Message) error
}

// Operation returns what the allow and deny lists know about each method of the service.
func (s Service) Operation() apifilter.Operation {
	return apifilter.Operation{Protocol: apifilter.GRPC, Group: s.Group, Version: cmp.Or(s.Version, "v1")}
}

// register registers the service, and adds its methods to methods by their full names.
func (s Service) register(server grpc.ServiceRegistrar, methods map[string]method) {
	server.RegisterService(s.Desc, s.Server)
	prefix, each := "/"+s.Desc.ServiceName+"/", method{operation: s.Operation(), errorCategory: s.Group, tooLarge: s.TooLarge, check: s.Check}
	for _, m := range s.Desc.Methods {
		methods[prefix+m.MethodName] = each
	}
	for _, m := range s.Desc.Streams {
		methods[prefix+m.StreamName] = each
	}
	each.untraced = true
	for _, name := range s.Untraced {
		methods[prefix+name] = each
	}
}
