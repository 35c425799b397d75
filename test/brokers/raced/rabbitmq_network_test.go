package raced

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// openEdited opens a driver whose requests pass through edit. That may block, and ends the connection by returning nil.
func (r *rabbit) openEdited(t *testing.T, settings properties, edit func(client net.Conn, data []byte) []byte) driver {
	t.Helper()
	address := servers.Relay(t, r.address, func(client, server net.Conn) {
		go func() {
			defer client.Close()
			io.Copy(client, server)
		}()
		go func() {
			defer server.Close()
			buffer := make([]byte, 32<<10)
			for {
				n, err := client.Read(buffer)
				if err != nil {
					return
				}
				data := edit(client, buffer[:n])
				if data == nil {
					return
				}
				server.Write(data)
			}
		}()
	})
	url := "amqp://guest:guest@" + address + "?connection_timeout=60000&heartbeat=60"
	return r.open(t, merged(settings, properties{"connectionString": url}))
}

func (r *rabbit) unreadEvent(t *testing.T) {
	d := r.openEdited(t, nil, func(client net.Conn, data []byte) []byte {
		if !bytes.Contains(data, []byte("the body")) {
			return data
		}
		time.Sleep(500 * time.Millisecond) // the sockets fill meanwhile
		client.(*net.TCPConn).CloseWrite() // the client reacts as to missing heartbeats
		<-t.Context().Done()
		return nil
	})
	body := make([]byte, 32<<20) // more than the sockets hold
	copy(body, "the body")
	result := make(chan error, 1)
	go func() { result <- d.Publish(t.Context(), &contrib.PublishRequest{Topic: "unread", Data: body}) }()
	require.Error(t, next(t, result))
}

func (r *rabbit) lostWhileSubscribing(t *testing.T) {
	var cut atomic.Bool
	d := r.openEdited(t, nil, func(_ net.Conn, data []byte) []byte {
		if bytes.Contains(data, []byte(retryQueue("app-cut"))) && !cut.Load() {
			cut.Store(true)
			return nil
		}
		return data
	})
	_, _, err := d.Receive(t.Context(), contrib.SubscribeRequest{Topic: "cut"}, false)
	require.Error(t, err, "this subscription would never read its retry queue")
	subscribe(t, d, "cut", nil)
	r.awaitQueue(t, retryQueue("app-cut"), 1, 0)
}

func (r *rabbit) canceledWhileSubscribing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	response := make(chan struct{})
	d := r.openEdited(t, nil, func(_ net.Conn, data []byte) []byte {
		if bytes.Contains(data, []byte("app-unanswered")) {
			cancel()
			<-response
		}
		return data
	})
	other := subscribe(t, d, "answered", nil)
	result := make(chan error, 1)
	go func() {
		_, _, err := d.Receive(ctx, contrib.SubscribeRequest{Topic: "unanswered"}, false)
		result <- err
	}()
	require.ErrorIs(t, next(t, result), context.Canceled)
	close(response)
	publish(t, d, "answered", "x", nil)
	other.expect(t, "x")
	r.awaitQueue(t, retryQueue("app-unanswered"), 0, 0)
}

func (r *rabbit) endedWhileMoving(t *testing.T) {
	moving := make(chan struct{}, 1)
	d := r.openEdited(t, properties{"enableDeadLetter": "true"}, func(_ net.Conn, data []byte) []byte {
		if bytes.Contains(data, []byte("dlq-app-moving")) && bytes.Contains(data, []byte("expired")) {
			moving <- struct{}{}
			time.Sleep(200 * time.Millisecond) // the subscription ends meanwhile
		}
		return data
	})
	s := subscribe(t, d, "moving", nil)
	publish(t, d, "moving", "expired", properties{"ttlInSeconds": "0"})
	require.NoError(t, s.expect(t, "expired").Postpone(10*time.Millisecond))
	next(t, moving)
	s.end()
	r.awaitQueue(t, "dlq-app-moving", 0, 1)
	r.awaitQueue(t, retryQueue("app-moving"), 0, 0)
}

func (r *rabbit) refusedEvent(t *testing.T) {
	// The server refuses an invalid time to live in the same way as an event that is too large.
	d := r.openEdited(t, nil, func(_ net.Conn, data []byte) []byte {
		return bytes.ReplaceAll(data, []byte("777000"), []byte("broken"))
	})
	publish(t, d, "innocent", "x", nil)
	done := make(chan struct{})
	var others sync.WaitGroup
	defer others.Wait()
	defer close(done)
	for range 8 {
		others.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					assert.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: "innocent"}))
				}
			}
		})
	}
	entries := numberedEntries(3)
	entries[0].Metadata = properties{"ttlInSeconds": "777"}
	require.Equal(t, []string{"0"}, publishBulk(t, d, "refused", entries))
}
