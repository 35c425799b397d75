package main

import (
	"context"
	"fmt"
	"os"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// rpc sends "hi" to a target over gRPC, and prints the code and the response. how is "invoke", "binding" or "proxy".
func rpc(how, target, method string) {
	conn, err := grpc.NewClient("127.0.0.1:"+os.Getenv("DAPR_GRPC_PORT"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	defer conn.Close()
	ctx, client := context.Background(), runtimev1.NewDaprClient(conn)
	show := func(text string, err error) {
		fmt.Printf("%s: %s%s\n", grpcstatus.Code(err), text, grpcstatus.Convert(err).Message())
	}
	switch how {
	case "invoke":
		out, err := client.InvokeService(ctx, &runtimev1.InvokeServiceRequest{Id: target, Message: &commonv1.InvokeRequest{
			Method: method, Data: &anypb.Any{Value: []byte("hi")}, HttpExtension: &commonv1.HTTPExtension{Verb: commonv1.HTTPExtension_POST},
		}})
		show(string(out.GetData().GetValue()), err)
	case "binding":
		out, err := client.InvokeBinding(ctx, &runtimev1.InvokeBindingRequest{Name: target, Operation: method, Data: []byte("hi")})
		show(fmt.Sprint(string(out.GetData()), out.GetMetadata()), err)
	default:
		var out wrapperspb.StringValue
		err := conn.Invoke(metadata.AppendToOutgoingContext(ctx, "dapr-app-id", target), method, wrapperspb.String("hi"), &out)
		show(out.GetValue(), err)
	}
}
