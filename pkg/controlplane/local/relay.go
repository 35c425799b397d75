package local

import (
	"errors"
	"io"
	"net"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// The server has no hook between the arrival of a message and its acknowledgement. So the broker accepts the clients
// itself, and checks the server's files each time before it passes on what a client has sent. It also syncs
// the files before it passes on what the server has sent.

// acceptClients serves new clients until the listener is closed.
func (b *broker) acceptClients() {
	for {
		client, err := b.listener.Accept()
		switch {
		case err == nil:
			b.relaying.Go(func() { b.relay(socket.Conn(client)) })
		case errors.Is(err, net.ErrClosed):
			return
		default: // such as too many open files
			b.log.Warn("the broker cannot accept a connection", "error", err)
			time.Sleep(time.Second)
		}
	}
}

// relay connects a client to the server until one of them closes its connection.
func (b *broker) relay(client net.Conn) {
	if b.responses != nil {
		client = b.responses.Wrap(client)
	}
	defer client.Close()
	server, err := b.server.InProcessConn()
	if err != nil {
		return // the server is stopping
	}
	defer server.Close()
	b.connections.Store(client, nil)
	defer b.connections.Delete(client)
	b.relaying.Go(func() {
		defer client.Close()
		_, _ = io.Copy(client, server) // the server logs why it has ended a connection
	})
	_, _ = io.Copy(server, checkedReader{client, b})
}

// checkedReader makes the broker refuse the messages that arrive after its files are lost.
type checkedReader struct {
	client io.Reader
	broker *broker
}

func (r checkedReader) Read(p []byte) (int, error) {
	n, err := r.client.Read(p)
	if lost := r.broker.checkFiles(); lost != nil && !r.broker.refuses() {
		return 0, lost
	}
	return n, err
}
