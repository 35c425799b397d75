// Package relay lets a program in a pod connect to servers on the user's machine, although a port forward opens
// connections only into the pod.
//
// In the pod, Serve listens on the ports that the program expects, and on ControlPort. The user's side keeps one
// connection to ControlPort waiting for each port, and sends that port's number in two bytes. When the program connects,
// Serve sends one byte. Once that has come back, it copies between the two connections.
//
// All ports are on 127.0.0.1, so only the pod and those who may forward its ports reach them.
package relay

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// ControlPort is where the user's side connects. A sidecar has its internal port there, so no app uses it.
const ControlPort = 50002

// redialInterval is the pause while the other side does not listen.
const redialInterval = 100 * time.Millisecond

// Dial opens a connection.
type Dial func(context.Context) (net.Conn, error)

// Listen opens a port on 127.0.0.1.
func Listen(port uint16) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
}

// Serve relays the connections of the listeners, which it gets by their ports, until ctx ends. It closes all listeners.
func Serve(ctx context.Context, control net.Listener, listeners map[uint16]net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	waiting := make(map[uint16]chan net.Conn)
	for port, l := range listeners {
		users := make(chan net.Conn)
		waiting[port] = users
		running.Go(func() {
			defer cancel()
			_ = acceptAll(ctx, l, func(program net.Conn) { // after an error, the relay ends
				Splice(ctx, program, func(ctx context.Context) (net.Conn, error) { return nextUser(ctx, users) })
			})
		})
	}
	return acceptAll(ctx, control, func(user net.Conn) {
		var port uint16
		if binary.Read(user, binary.BigEndian, &port) != nil || waiting[port] == nil {
			user.Close()
			return
		}
		select {
		case waiting[port] <- user:
		case <-ctx.Done():
		}
	})
}

// acceptAll handles each connection in a goroutine. When ctx ends, it closes them and the listener, and returns nil.
func acceptAll(ctx context.Context, l net.Listener, handle func(net.Conn)) error {
	ctx, cancel := context.WithCancel(ctx)
	var handling sync.WaitGroup
	defer handling.Wait()
	defer cancel()
	context.AfterFunc(ctx, func() { l.Close() })
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		handling.Go(func() { handle(conn) })
	}
}

// nextUser returns a waiting connection that is alive. Those of a port forward that has broken are not.
func nextUser(ctx context.Context, users <-chan net.Conn) (net.Conn, error) {
	for {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case user := <-users:
			_, _ = user.Write([]byte{1}) // after an error, the read fails too
			if _, err := io.ReadFull(user, make([]byte, 1)); err == nil {
				return user, nil
			}
			user.Close()
		}
	}
}

// Offer makes a server available at a port of the pod, until ctx ends. open returns a new way to ControlPort that lasts
// as long as its context. That way may fail while the pod starts, and is not used again: a node that has refused one
// connection of a port forward can leave the next ones without a response, for longer than Go's SDK waits for its sidecar.
func Offer(ctx context.Context, open func(context.Context) Dial, port uint16, server Dial) {
	for ctx.Err() == nil {
		offerUntilFailure(ctx, open, port, server)
		backoff.Sleep(ctx, redialInterval)
	}
}

func offerUntilFailure(ctx context.Context, open func(context.Context) Dial, port uint16, server Dial) {
	ctx, cancel := context.WithCancel(ctx)
	var relaying sync.WaitGroup
	defer relaying.Wait()
	defer cancel()
	control := open(ctx)
	for {
		program, err := await(ctx, control, port)
		if err != nil {
			return
		}
		relaying.Go(func() { Splice(ctx, program, server) })
	}
}

// await returns the next connection of the program to a port.
func await(ctx context.Context, control Dial, port uint16) (net.Conn, error) {
	conn, err := control(ctx)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err = binary.Write(conn, binary.BigEndian, port); err == nil {
		_, err = io.CopyN(conn, conn, 1)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// Splice copies between a client and the connection that it dials, until one of them or ctx ends. It closes both.
func Splice(ctx context.Context, client net.Conn, dial Dial) {
	var requests sync.WaitGroup
	defer requests.Wait()
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	server, err := dial(ctx)
	if err != nil {
		return
	}
	defer server.Close()
	requests.Go(func() {
		_, _ = io.Copy(server, client) // after an error, the other side sees the end
		server.Close()
	})
	_, _ = io.Copy(client, server)
}
