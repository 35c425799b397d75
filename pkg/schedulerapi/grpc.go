package schedulerapi

import (
	"context"
	"encoding/json"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// AdminService is the name of the gRPC service for Admin. Each of its messages is JSON in a BytesValue.
const AdminService = "dapr.scheduler.admin.v1.Admin"

// RegisterAdmin offers admin on a server. Whoever reaches that server reaches all jobs, so it must have
// a guard that lets no app in.
func RegisterAdmin(server grpc.ServiceRegistrar, admin Admin) {
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: AdminService,
		HandlerType: (*Admin)(nil),
		Methods: []grpc.MethodDesc{
			method("List", admin.List),
			method("Get", admin.Get),
			method("Delete", admin.Delete),
			method("Import", admin.Import),
		},
	}, admin)
}

func method[Request, Answer any](name string, serve func(context.Context, Request) (Answer, error)) grpc.MethodDesc {
	handle := func(ctx context.Context, message any) (any, error) {
		var req Request
		if err := json.Unmarshal(message.(*wrapperspb.BytesValue).GetValue(), &req); err != nil {
			return nil, status.Errorf(codes.InvalidArgument, "read the request: %v", err)
		}
		answer, err := serve(ctx, req)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(answer)
		return wrapperspb.Bytes(text), err
	}
	return grpc.MethodDesc{
		MethodName: name,
		Handler: func(server any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			message := &wrapperspb.BytesValue{}
			if err := decode(message); err != nil {
				return nil, err
			}
			if intercept == nil {
				return handle(ctx, message)
			}
			return intercept(ctx, message, &grpc.UnaryServerInfo{Server: server, FullMethod: "/" + AdminService + "/" + name}, handle)
		},
	}
}

// NewAdminClient returns the Admin that a server offers.
func NewAdminClient(conn grpc.ClientConnInterface) Admin { return adminClient{conn} }

type adminClient struct{ conn grpc.ClientConnInterface }

func (c adminClient) List(ctx context.Context, req ListRequest) (Page, error) {
	return call[Page](ctx, c.conn, "List", req)
}

func (c adminClient) Get(ctx context.Context, key Key) (Record, error) {
	return call[Record](ctx, c.conn, "Get", key)
}

func (c adminClient) Delete(ctx context.Context, req DeleteRequest) (int, error) {
	return call[int](ctx, c.conn, "Delete", req)
}

func (c adminClient) Import(ctx context.Context, req ImportRequest) (ImportResult, error) {
	return call[ImportResult](ctx, c.conn, "Import", req)
}

func call[Answer any](ctx context.Context, conn grpc.ClientConnInterface, name string, req any) (Answer, error) {
	var answer Answer
	text, err := json.Marshal(req)
	if err != nil {
		return answer, status.Errorf(codes.InvalidArgument, "encode the request: %v", err)
	}
	message := &wrapperspb.BytesValue{}
	if err := conn.Invoke(ctx, "/"+AdminService+"/"+name, wrapperspb.Bytes(text), message, LargeAnswers()); err != nil {
		return answer, err
	}
	if err := json.Unmarshal(message.GetValue(), &answer); err != nil {
		return answer, status.Errorf(codes.Internal, "read the scheduler's answer: %v", err)
	}
	return answer, nil
}
