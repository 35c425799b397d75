package app

import (
	"context"
	"errors"
	"io"
	"time"
)

// Tunnel is a connection that has changed its protocol. One goroutine may read while another one
// writes and a third one closes it.
type Tunnel interface {
	io.ReadWriteCloser
	// CloseWrite makes the other side read io.EOF. That side can continue writing.
	CloseWrite() error
}

// Lingerer is a Tunnel whose Close drops written bytes that are still in flight.
type Lingerer interface {
	// Linger waits until they have arrived, or until Close. It is called after the last Read and Write.
	Linger()
}

const (
	// relayBuffer is the size of the buffer for each direction of a tunnel, in bytes.
	relayBuffer = 16 << 10
	// flushTimeout is how long the remaining bytes of a disconnected side may take to reach the other
	// side.
	flushTimeout = 5 * time.Second
)

// Relay copies between two tunnels until both directions have ended, one side fails or ctx ends.
// It closes both. It reads only as fast as the other side takes the bytes.
//
// Relay does not wait for a Read or Write that Close fails to interrupt.
func Relay(ctx context.Context, a, b Tunnel) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer a.Close()
	defer b.Close()
	ended := make(chan struct{}, 2)
	pass := func(to, from Tunnel) {
		defer func() { ended <- struct{}{} }()
		switch readErr, writeErr := copyTunnel(to, from); {
		case readErr != nil:
			cancel(readErr)
		case writeErr != nil: // what that side has sent before, such as its reason, may still be unread
			time.AfterFunc(flushTimeout, func() { cancel(writeErr) })
		}
	}
	go pass(a, b)
	go pass(b, a)
	go func() {
		<-ended
		<-ended
		for _, t := range []Tunnel{a, b} {
			if l, ok := t.(Lingerer); ok {
				l.Linger()
			}
		}
		cancel(io.EOF)
	}()
	<-ctx.Done()
	if err := context.Cause(ctx); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// copyTunnel copies one direction, and forwards its EOF.
func copyTunnel(to, from Tunnel) (readErr, writeErr error) {
	buf := make([]byte, relayBuffer)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				return nil, err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil, to.CloseWrite()
		}
		if err != nil {
			return err, nil
		}
	}
}
