// Package standin is the embedded Redis, a Redis-compatible server for development.
//
// Deprecated: The code is in pkg/controlplane/local/internal/embeddedredis. This package stays for programs that import it.
package standin

import (
	"log/slog"
	"net"
	"time"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/internal/embeddedredis"
)

// Server is a running embedded Redis.
type Server = embeddedredis.Server

// Limits are the limits of its memory.
type Limits = embeddedredis.Limits

// Start loads the journal file, which need not exist, and serves the clients of the listener.
func Start(l net.Listener, file string, limits Limits, log *slog.Logger) (*Server, error) {
	return embeddedredis.Start(l, file, limits, log)
}

// StartWithClock is like Start, but takes the time from now.
func StartWithClock(l net.Listener, file string, limits Limits, log *slog.Logger, now func() time.Time) (*Server, error) {
	return embeddedredis.StartWith(l, file, log, embeddedredis.Options{Limits: limits, Now: now})
}
