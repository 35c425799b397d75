package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
)

// callbacks make the handler of an HTTP app a gRPC app.
type callbacks struct {
	runtimev1.UnimplementedAppCallbackServer
	handler http.Handler
}

// serveGRPC is serve for a gRPC app.
func serveGRPC(ctx context.Context, address string, handler http.Handler) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	runtimev1.RegisterAppCallbackServer(server, callbacks{handler: handler})
	defer context.AfterFunc(ctx, server.GracefulStop)()
	return server.Serve(listener) // it waits for GracefulStop
}

func (c callbacks) post(ctx context.Context, path, body string) error {
	response := httptest.NewRecorder()
	c.handler.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodPost, path, strings.NewReader(body)))
	if response.Code != http.StatusOK {
		return fmt.Errorf("%s: %d %s", path, response.Code, response.Body)
	}
	return nil
}

// OnInvoke implements runtimev1.AppCallbackServer.
func (c callbacks) OnInvoke(ctx context.Context, in *commonv1.InvokeRequest) (*commonv1.InvokeResponse, error) {
	return new(commonv1.InvokeResponse), c.post(ctx, "/"+in.GetMethod(), "")
}

// OnTopicEvent implements runtimev1.AppCallbackServer.
func (c callbacks) OnTopicEvent(ctx context.Context, in *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	return new(runtimev1.TopicEventResponse), c.post(ctx, in.GetPath(), fmt.Sprintf(`{"data":%s}`, in.GetData()))
}

// OnJobEvent implements runtimev1.AppCallbackServer.
func (c callbacks) OnJobEvent(ctx context.Context, in *runtimev1.JobEventRequest) (*runtimev1.JobEventResponse, error) {
	return new(runtimev1.JobEventResponse), c.post(ctx, "/job/"+in.GetName(), "")
}
