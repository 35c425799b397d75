package grpcapi

import (
	"context"
	"slices"
	"strings"
	"sync"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/reflection"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// reflectionServices have the same messages on the wire, so one handler serves both.
var reflectionServices = []string{"grpc.reflection.v1.ServerReflection", "grpc.reflection.v1alpha.ServerReflection"}

// isOwnReflection reports whether a call asks for this server's descriptors. A call that names an app asks for those of
// the app, and is passed on like any other.
func isOwnReflection(ctx context.Context, fullMethod string) bool {
	name, _, _ := strings.Cut(strings.TrimPrefix(fullMethod, "/"), "/")
	return slices.Contains(reflectionServices, name) && len(metadata.ValueFromIncomingContext(ctx, "dapr-app-id")) == 0
}

// registerReflection serves gRPC reflection. The descriptors are built for the first call. toApp may be nil.
func (s *Server) registerReflection(toApp grpc.StreamHandler) {
	load := sync.OnceValues(func() (reflectionv1.ServerReflectionServer, error) {
		files, err := describeService(func(name string) bool { return s.methods[prefix+name].operation.Group != "" })
		return reflection.NewServerV1(reflection.ServerOptions{Services: s.grpc, DescriptorResolver: files}), err
	})
	info := reflectionv1.ServerReflection_ServiceDesc.Streams[0]
	serve := info.Handler
	info.Handler = func(_ any, stream grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(stream); toApp != nil && !isOwnReflection(stream.Context(), method) {
			return toApp(nil, stream)
		}
		server, err := load()
		if err != nil {
			return status.Errorf(codes.Internal, "describe the service %s: %v", service, err)
		}
		return serve(server, stream)
	}
	for _, name := range reflectionServices {
		s.grpc.RegisterService(&grpc.ServiceDesc{ServiceName: name, Streams: []grpc.StreamDesc{info}}, nil)
	}
}

// describeService returns descriptors in which the Dapr service has the methods that are served: those of the linked
// protocol, and those of the services in package proto119.
func describeService(serves func(method string) bool) (*descriptors, error) {
	linked := runtimev1.File_dapr_proto_runtime_v1_dapr_proto
	file := protodesc.ToFileDescriptorProto(linked)
	dapr := file.GetService()[linked.Services().ByName(protoreflect.FullName(service).Name()).Index()]
	protoregistry.GlobalFiles.RangeFilesByPackage(proto119.File_dapr_proto119_dapr_proto.Package(), func(added protoreflect.FileDescriptor) bool {
		for i := range added.Services().Len() {
			methods := added.Services().Get(i).Methods()
			for j := range methods.Len() {
				dapr.Method = append(dapr.Method, protodesc.ToMethodDescriptorProto(methods.Get(j)))
				file.Dependency = withFilesOf(file.GetDependency(), methods.Get(j))
			}
		}
		return true
	})
	dapr.Method = slices.DeleteFunc(dapr.GetMethod(), func(m *descriptorpb.MethodDescriptorProto) bool { return !serves(m.GetName()) })
	merged, err := protodesc.NewFile(file, protoregistry.GlobalFiles)
	if err != nil {
		return nil, err
	}
	d := new(descriptors)
	return d, d.replaced.RegisterFile(merged)
}

// withFilesOf adds the files that declare the request and the response of a method, unless paths has them.
func withFilesOf(paths []string, m protoreflect.MethodDescriptor) []string {
	for _, message := range []protoreflect.Descriptor{m.Input(), m.Output()} {
		if path := message.ParentFile().Path(); path != runtimev1.File_dapr_proto_runtime_v1_dapr_proto.Path() && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// descriptors are the files of the program, of which some are replaced.
type descriptors struct{ replaced protoregistry.Files }

// FindFileByPath implements protodesc.Resolver.
func (d *descriptors) FindFileByPath(path string) (protoreflect.FileDescriptor, error) {
	if file, err := d.replaced.FindFileByPath(path); err == nil {
		return file, nil
	}
	return protoregistry.GlobalFiles.FindFileByPath(path)
}

// FindDescriptorByName implements protodesc.Resolver.
func (d *descriptors) FindDescriptorByName(name protoreflect.FullName) (protoreflect.Descriptor, error) {
	if found, err := d.replaced.FindDescriptorByName(name); err == nil || name.Parent() == service {
		return found, err
	}
	return protoregistry.GlobalFiles.FindDescriptorByName(name)
}
