// Package block is the contract between the sidecar and its building blocks.
package block

import (
	"context"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// Block is a part of the sidecar that implements at least one of the other interfaces of this package. The
// sidecar finds out which ones at run time, so a block asserts each of them to have its signatures checked:
//
//	var _ block.HTTP = (*Block)(nil)
type Block any

// These interfaces say what a block offers. The sidecar may call their methods at any time and
// more than once. They must not block, and must always return the same.
type (
	// ComponentOwner has components, which the sidecar opens and closes.
	ComponentOwner interface{ Components() component.Owner }
	// HTTP has routes of the HTTP API.
	HTTP interface{ Routes() []httpapi.Route }
	// GRPC has methods of the gRPC service Dapr.
	GRPC interface{ Methods() grpcapi.Methods }
	// GRPCServices has gRPC services of its own, on the port of the gRPC API.
	GRPCServices interface{ Services() []grpcapi.Service }
)

// Describer has fields in the response of the metadata API.
type Describer interface {
	// Describe sets the block's fields in a message that has those of the sidecar already. It is
	// called for each request, concurrently, and must not block. The message is read after Describe
	// has returned, so it must share no memory that the block changes.
	Describe(*runtimev1.GetMetadataResponse)
}

// These interfaces take settings. One goroutine calls their methods, at the start and at each reload.
type (
	// Checker checks new settings before anything uses them. An error refuses them as a whole.
	Checker interface {
		Check(*resource.Settings) error
	}
	// ResourceChecker returns a mistake in a resource that is no component, or nil. The sidecar
	// leaves out a resource with a mistake.
	ResourceChecker interface {
		CheckResource(resource.Resource) *resource.Error
	}
	// Applier takes new settings while it runs. Apply may block until the context ends. An error
	// says what could not be opened; the old version of that stays in use.
	Applier interface {
		Apply(context.Context, *resource.Settings) error
	}
)

// These interfaces follow the life of the sidecar.
type (
	// Receiver receives events from outside and passes them to the app.
	Receiver interface {
		// Receive passes events to the app until the context ends. Then it takes no
		// new events, and returns after the app has responded to the running ones. The
		// sidecar calls it again when the app is healthy again.
		Receive(context.Context)
	}
	// Worker does work of its own, also without an app. Work returns when the context has ended.
	Worker interface{ Work(context.Context) }
	// Streamer has calls that last as long as the caller wants. EndStreams is called, perhaps
	// twice, before the servers stop, which wait for running calls.
	Streamer interface{ EndStreams() }
	// Closer is closed after the servers and the components. Close may block until the context ends.
	Closer interface{ Close(context.Context) error }
)
