package app

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// hangUpWait is how long staysOpen waits for a proxy to close the connection.
const hangUpWait = 100 * time.Millisecond

var (
	errHangsUp     = errors.New("the port closes each connection at once, as a proxy does while the app behind it is down")
	errKeptWaiting = errors.New("the port has kept a connection waiting")
)

// probe opens a connection that carries no call, runs a check on it unless that is nil, and closes it. It returns the
// error of the dial, of ctx or of the check.
func (d dialer) probe(ctx context.Context, address string, check func(net.Conn) error) error {
	conn, err := d(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if check == nil {
		return nil
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	err = check(conn)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// probe probes the app's port.
func (c *Channel) probe(ctx context.Context, check func(net.Conn) error) error {
	return c.options.dialer().probe(ctx, c.address, check)
}

// staysOpen returns errHangsUp if the server closes a connection before it has got a request.
//
// A proxy such as Docker's accepts connections while the app behind it is down, and closes them. To a call, that looks like
// an app that crashes on the request, which must count as a failure. So only a connection without a request shows the
// difference: a running server keeps that open.
func staysOpen(conn net.Conn) error {
	if err := conn.SetReadDeadline(time.Now().Add(hangUpWait)); err != nil {
		return err
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return errHangsUp
	}
	return nil
}

// closesPromptly returns errKeptWaiting unless the server closes a connection as soon as the client has closed its side.
// A reloader such as that of uvicorn keeps the port open during a restart, and the connection waits until the new
// process accepts it.
func closesPromptly(conn net.Conn) error {
	halves, ok := conn.(interface{ CloseWrite() error })
	if !ok {
		return errors.ErrUnsupported
	}
	if err := halves.CloseWrite(); err != nil {
		return err
	}
	began := time.Now()
	_ = conn.SetReadDeadline(began.Add(probeTimeout)) // the read fails too if the connection is closed
	_, _ = io.CopyN(io.Discard, conn, 1)              // a reset or an error page shows a running server too
	if time.Since(began) >= probeInterval {
		return errKeptWaiting
	}
	return nil
}
