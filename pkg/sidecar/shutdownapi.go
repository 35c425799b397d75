package sidecar

import (
	"context"
	"net/http"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	kitstrings "github.com/dapr/kit/strings"
	grpcmetadata "google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// This file is the part of the API that ends the sidecar.

// forceHeader ends the sidecar at once if its value is true.
const forceHeader = "dapr-force-shutdown"

// shutdownBlock serves the shutdown API. Both functions are required, and may be called more than once.
type shutdownBlock struct {
	// Stop ends the sidecar gracefully.
	Stop func()
	// Force ends it at once, with exit code 1.
	Force func()
}

var (
	_ block.HTTP = shutdownBlock{}
	_ block.GRPC = shutdownBlock{}
)

// Routes returns the HTTP operations.
func (s shutdownBlock) Routes() []httpapi.Route {
	return []httpapi.Route{{
		Methods: []string{http.MethodPost}, Path: "/v1.0/shutdown", Group: "shutdown", ErrorCategory: "common", Version: "v1", Name: "Shutdown", Handler: s.postShutdown,
	}}
}

func (s shutdownBlock) postShutdown(w http.ResponseWriter, r *http.Request) error {
	end := s.Stop
	if kitstrings.IsTruthy(r.Header.Get(forceHeader)) {
		end = s.Force
	}
	err := httpapi.Empty(w)
	endSoon(end)
	return err
}

// endSoon calls end after the response has reached the caller.
func endSoon(end func()) { time.AfterFunc(100*time.Millisecond, end) }

// Methods returns the gRPC operations.
func (s shutdownBlock) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: "shutdown", ErrorCategory: "common", Server: shutdownRPC{s: s}, Names: []string{"Shutdown"}}
}

type shutdownRPC struct {
	runtimev1.UnimplementedDaprServer
	s shutdownBlock
}

// Shutdown implements runtimev1.DaprServer.
func (r shutdownRPC) Shutdown(ctx context.Context, _ *runtimev1.ShutdownRequest) (*emptypb.Empty, error) {
	end := r.s.Stop
	if force := grpcmetadata.ValueFromIncomingContext(ctx, forceHeader); len(force) > 0 && kitstrings.IsTruthy(force[0]) {
		end = r.s.Force
	}
	endSoon(end)
	return &emptypb.Empty{}, nil
}
