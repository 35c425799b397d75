package local

import (
	"fmt"
	"log/slog"
	"net"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/embeddedredis"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/network/sameuser"
)

// embeddedRedis is the portServer that replaces a Redis server.
type embeddedRedis struct{ server *embeddedredis.Server }

// startRedis starts the embedded Redis on a port of the loopback address, with the data of the
// journal. The error wraps freeport.ErrInUse if another program has the port.
func startRedis(file string, port int, log *slog.Logger, o embeddedredis.Options) (*embeddedRedis, error) {
	l, err := listen(port, log)
	if err != nil {
		return nil, err
	}
	server, err := embeddedredis.Start(l, file, log, o)
	if err != nil {
		return nil, err
	}
	return &embeddedRedis{server}, nil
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

func (r *embeddedRedis) String() string { return "embedded Redis" }
func (r *embeddedRedis) clients() int   { return r.server.Clients() }
func (r *embeddedRedis) close() error   { return r.server.Close() }
