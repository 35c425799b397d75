// Package peer is the client and the server of the gRPC service that sidecars use
// to call each other: dapr.proto.internals.v1.ServiceInvocation.
package peer

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// Handler handles the calls from other sidecars. The server calls ServeInvoke from many
// goroutines and closes the response. The caller receives the gRPC status of an error.
type Handler interface {
	ServeInvoke(ctx context.Context, req *app.Request) (*app.Response, error)
}

// Target is a sidecar to call.
type Target struct {
	// Address is "host:port", or any other target of grpc.NewClient.
	Address string
	// AppID and Namespace identify the app to call. With mTLS the certificate of the
	// sidecar must name them.
	AppID, Namespace string
	// Secret is sent with each call, if the sidecar requires one (see RequireSecret).
	Secret string
}
