package peer

import (
	"log/slog"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/hyperdapr/dapr/pkg/runtime/peer/direct"
)

// DirectOptions configures a DirectServer.
type DirectOptions struct {
	// Secret is required from clients, unless it is empty.
	Secret string
	// MaxMessage is the size limit of a request with its header, in bytes. Required.
	MaxMessage int
	// Log receives panics. It may be nil.
	Log *slog.Logger
}

// DirectServer serves the calls on direct connections. See direct.Server.
type DirectServer struct{ server *direct.Server }

// NewDirectServer returns a server. Stop it with Shutdown.
func NewDirectServer(h Handler, o DirectOptions) *DirectServer {
	server := direct.NewServer(h.ServeInvoke, direct.Options(o))
	if actors, ok := h.(ActorHandler); ok {
		server.ServeActors(actors.ServeActor)
	}
	return &DirectServer{server}
}

// Credentials returns the credentials for the gRPC server on the port. See direct.Server.Credentials.
func (s *DirectServer) Credentials(secure credentials.TransportCredentials) credentials.TransportCredentials {
	return s.server.Credentials(secure)
}

// Shutdown waits up to grace for running calls and aborts the rest, in which case it returns an
// error.
func (s *DirectServer) Shutdown(grace time.Duration) error { return s.server.Shutdown(grace) }
