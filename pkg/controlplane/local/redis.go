package local

import (
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/standin"
	"github.com/hyperdapr/dapr/pkg/system/freeport"
	"github.com/hyperdapr/dapr/pkg/system/sameuser"
)

// standIn replaces a Redis server.
type standIn struct{ server *standin.Server }

// startRedis starts the stand-in on a port of the loopback address, with the data of the
// journal. The error wraps freeport.ErrInUse if another program has the port.
func startRedis(file string, port int, log *slog.Logger, now func() time.Time) (*standIn, error) {
	l, err := listen(port, log)
	if err != nil {
		return nil, err
	}
	server, err := standin.StartWithClock(l, file, standin.Limits{}, log, now)
	if err != nil {
		return nil, err
	}
	return &standIn{server}, nil
}

// listen opens a port of the loopback address for programs of the same user. The error wraps
// freeport.ErrInUse if another program has the port.
func listen(port int, log *slog.Logger) (net.Listener, error) {
	// Components name the server as "localhost", which is also this address.
	if port != 0 && freeport.Answers(net.JoinHostPort("::1", strconv.Itoa(port))) {
		return nil, fmt.Errorf("port %d: %w", port, freeport.ErrInUse)
	}
	l, err := freeport.Listen("127.0.0.1", port, "")
	if err != nil {
		return nil, err
	}
	if err := sameuser.Check(l); err != nil {
		log.Warn("apps cannot connect", "error", err)
	}
	return sameuser.Listener(l), nil
}

func (r *standIn) String() string { return "embedded Redis" }
func (r *standIn) clients() int   { return r.server.Clients() }
func (r *standIn) close() error   { return r.server.Close() }
