package redisclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/dapr/kit/logger"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
)

// errFull replaces the server's refusal of a connection. go-redis takes any error of the server in response to HELLO
// for the sign of an old version, goes on, and then reports only that the connection is closed.
var errFull = errors.New("the server refuses the connection: max number of clients reached")

// fullMessage begins the error with which a server refuses a connection. A cluster's text ends differently.
const fullMessage = "max number of clients"

// gates has a gate for each data server that the client has used.
type gates struct {
	mu        sync.Mutex
	byAddress map[string]*conns.Gate
	poolSize  int
	log       logger.Logger // may be nil
}

// SetLogger names the log for the warning about a server that has reached maxclients. Call it before the first command.
func (c *Client) SetLogger(log logger.Logger) { c.gates.log = log }

// MaxInFlight returns how many commands the client can send at the same time: poolSize for each server, or fewer while
// a server refuses connections.
func (c *Client) MaxInFlight() (commands int) {
	c.gates.mu.Lock()
	defer c.gates.mu.Unlock()
	for _, gate := range c.gates.byAddress {
		commands += gate.Limit(c.gates.poolSize)
	}
	return commands
}

// add makes the commands for a server wait for its open connections while it refuses new ones.
func (g *gates) add(server *redis.Client) {
	open := func() int { return int(server.PoolStats().TotalConns) }
	gate := conns.NewGate(conns.Pool{
		Refused: func(err error) bool { return errors.Is(err, errFull) },
		Open:    open,
		Warnf:   g.warnf, Remedy: "lower poolSize in the component, or raise the server's maxclients",
	})
	server.AddHook(gateHook{gate, open})
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byAddress == nil {
		g.byAddress = make(map[string]*conns.Gate)
	}
	g.byAddress[server.Options().Addr] = gate
	g.poolSize = server.Options().PoolSize
}

func (g *gates) warnf(format string, args ...any) {
	if g.log != nil {
		g.log.Warnf(format, args...)
	}
}

// admitted is the key that marks the context of commands that have their connection already.
type admitted struct{}

// WithConn calls use with a connection of its own to a server that Primary has returned. The commands must have the
// context that use gets. If use returns the server's refusal of the connection, it is called again with another one.
func (c *Client) WithConn(ctx context.Context, server *redis.Client, use func(context.Context, *redis.Conn) error) error {
	c.gates.mu.Lock()
	gate := c.gates.byAddress[server.Options().Addr]
	c.gates.mu.Unlock()
	return gate.Do(ctx, func() error {
		conn := server.Conn()
		defer conn.Close()
		return use(context.WithValue(ctx, admitted{}, true), conn)
	})
}

// gateHook is a hook of go-redis that passes commands through a gate.
type gateHook struct {
	gate *conns.Gate
	// open returns the number of the pool's connections. With TLS, they have completed their handshakes.
	open func() int
}

// hasConnection reports whether a command needs no connection of the pool. go-redis calls the hooks also for the
// commands with which it prepares a new connection.
func hasConnection(ctx context.Context, command redis.Cmder) bool {
	switch command.Name() {
	case "hello", "auth", "select", "readonly", "client":
		return true
	}
	return ctx.Value(admitted{}) != nil
}

// DialHook implements redis.Hook. With TLS, a full server closes a new connection without a message. So does a proxy
// whose server is down, but then the pool loses its other connections too.
func (h gateHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := next(ctx, network, address)
		if closedByServer(err) && h.open() > 0 {
			// The cause is not wrapped, because go-redis would use up its retries on it.
			return nil, fmt.Errorf("%w, as it seems from the end of the TLS handshake: %s", errFull, err.Error())
		}
		return conn, err
	}
}

// closedByServer reports whether a dial has failed because the server has accepted the connection, and then closed or reset it.
func closedByServer(err error) bool {
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		return !failed.Timeout() && (failed.Op == "read" || failed.Op == "write")
	}
	return errors.Is(err, io.EOF)
}

// ProcessHook implements redis.Hook.
func (h gateHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		if !hasConnection(ctx, command) {
			return h.gate.Do(ctx, func() error { return next(ctx, command) })
		}
		if command.Name() == "hello" { // a retry would use the closed connection, and its error would hide the refusal
			command = unrepeatable{command}
		}
		err := next(ctx, command)
		if err != nil && redis.HasErrorPrefix(err, fullMessage) {
			return errFull
		}
		return err
	}
}

// ProcessPipelineHook implements redis.Hook.
func (h gateHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		if len(commands) == 0 || hasConnection(ctx, commands[0]) {
			return next(ctx, commands)
		}
		attempted := false
		send := func() error {
			attempted = true
			setErr(commands, nil) // an earlier attempt has left its refusal
			return next(ctx, commands)
		}
		var err error
		if ctx.Value(splitByCluster{}) != nil {
			err = h.sendPart(ctx, commands, send)
		} else {
			err = h.gate.Do(ctx, send)
		}
		if !attempted {
			setErr(commands, err)
		}
		return err
	}
}

func setErr(commands []redis.Cmder, err error) {
	for _, command := range commands {
		command.SetErr(err)
	}
}
