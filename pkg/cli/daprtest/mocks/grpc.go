package mocks

import (
	"context"
	"net/http"
	"strings"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// maxMessage is so large that only the limit of the sidecar counts.
const maxMessage = 1 << 30

// grpcServer returns the server of a gRPC app. It reads one message of each call, and sends one.
func (s *Set) grpcServer(name string) *grpc.Server {
	return grpc.NewServer(grpc.MaxRecvMsgSize(maxMessage), grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if !s.accepts(strings.Join(metadata.ValueFromIncomingContext(stream.Context(), testapi.MockTokenHeader), "")) {
			return status.Error(codes.Unauthenticated, wrongToken)
		}
		out, err := s.serveRPC(name, stream)
		if err != nil {
			return err
		}
		return stream.SendMsg(out)
	}))
}

func (s *Set) serveRPC(name string, stream grpc.ServerStream) (proto.Message, error) {
	ctx := stream.Context()
	header, _ := metadata.FromIncomingContext(ctx)
	switch method, _ := grpc.Method(ctx); {
	case method == runtimev1.AppCallback_OnInvoke_FullMethodName:
		var in commonv1.InvokeRequest
		if err := stream.RecvMsg(&in); err != nil {
			return nil, err
		}
		r := newRequest(name, strings.TrimPrefix(in.GetMethod(), "/"), header, in.GetData().GetValue())
		r.Query, r.Headers["content-type"] = in.GetHttpExtension().GetQuerystring(), in.GetContentType()
		if verb := in.GetHttpExtension().GetVerb(); verb != commonv1.HTTPExtension_NONE {
			r.Verb = verb.String()
		}
		reply, err := s.receiveRPC(ctx, r)
		if err != nil {
			return nil, err
		}
		return &commonv1.InvokeResponse{Data: &anypb.Any{Value: reply.data}, ContentType: reply.Headers["content-type"]}, nil
	case method == runtimev1.AppCallback_OnTopicEvent_FullMethodName:
		var in runtimev1.TopicEventRequest
		if err := stream.RecvMsg(&in); err != nil {
			return nil, err
		}
		_, err := s.receiveRPC(ctx, newRequest(name, strings.TrimPrefix(in.GetPath(), "/"), header, in.GetData()))
		return new(runtimev1.TopicEventResponse), err
	case strings.HasPrefix(method, "/dapr.proto.runtime."):
		return nil, status.Error(codes.Unimplemented, "the mock "+name+" takes only calls and the events of topics")
	default: // a service of the app's own, whose messages keep all their fields as unknown ones
		var in, out emptypb.Empty
		if err := stream.RecvMsg(&in); err != nil {
			return nil, err
		}
		r := newRequest(name, strings.TrimPrefix(method, "/"), header, in.ProtoReflect().GetUnknown())
		r.delivery = false
		reply, err := s.receiveRPC(ctx, r)
		if err != nil {
			return nil, err
		}
		out.ProtoReflect().SetUnknown(reply.data)
		return &out, nil
	}
}

// receiveRPC is answer for gRPC. It sets the headers, and turns a failing answer into an error.
func (s *Set) receiveRPC(ctx context.Context, r *Request) (*Answer, error) {
	reply, err := s.reply(ctx, r)
	if err != nil {
		return nil, status.Error(codes.Unimplemented, err.Error())
	}
	header := metadata.New(reply.Headers)
	header.Delete("content-type")
	switch err := grpc.SetHeader(ctx, header); {
	case err != nil:
		return nil, err
	case reply.Status < http.StatusOK:
		return nil, status.Error(codes.Code(reply.Status), reply.failure())
	case reply.Status >= http.StatusMultipleChoices:
		return nil, status.Error(apierror.GRPCCode(reply.Status), reply.failure())
	}
	return reply, nil
}
