package joinapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/hashicorp/yamux"
)

// ErrNotListening is the error of Link.Dial if the client cannot connect to the local app.
var ErrNotListening = errors.New("the local app does not listen")

// ReadRequest reads the request that follows the upgrade.
func ReadRequest(in io.Reader) (Request, *Error) {
	var r Request
	if err := readMessage(in, maxRequest, &r); err != nil {
		return r, Errorf(CodeMalformed, "read the request: %v", err)
	}
	if r.Version != Version {
		return r, Errorf(CodeVersion, "the command speaks version %d of the protocol of sessions, and the sidecar version %d: use the dapr of the sidecar's release", r.Version, Version)
	}
	if err := r.validate(); err != nil {
		return r, Errorf(CodeMalformed, "%v", err)
	}
	return r, nil
}

// WriteAnswer responds to a request.
func WriteAnswer(w io.Writer, a Answer) error { return writeMessage(w, a) }

// Link is the sidecar's end of a session. It is safe for concurrent use.
type Link struct {
	mux   *yamux.Session
	slots chan struct{} // one value for each open stream
}

// NewLink starts a session on conn, after the welcome. in reads from conn. The link owns conn.
func NewLink(conn net.Conn, in io.Reader) (*Link, error) {
	mux, err := multiplex(yamux.Server, conn, in)
	if err != nil {
		return nil, err
	}
	return &Link{mux: mux, slots: make(chan struct{}, MaxStreams)}, nil
}

// Dial returns a connection to the local app, with the method CloseWrite. After an error, the app has got nothing.
// The error is ErrNotListening, ErrLost, that of ctx, or says that MaxStreams are open.
func (l *Link) Dial(ctx context.Context) (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	default:
		return nil, fmt.Errorf("the session has %d open connections, which is the limit", MaxStreams)
	}
	release := func() { <-l.slots }
	s, status, err := ask(ctx, l.mux, kindDial, nil)
	if err == nil && status != statusOK {
		s.Close()
		err = ErrNotListening
	}
	if err != nil {
		release()
		return nil, err
	}
	s.onClose = release
	return s, nil
}

// Serve handles the client's notices, one at a time, until the connection ends. Then it closes the link. The client
// waits for started and leave. Their context ends with the connection.
func (l *Link) Serve(ctx context.Context, started, leave func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer l.Close()
	go func() {
		<-l.Done()
		cancel()
	}()
	for {
		accepted, err := l.mux.AcceptStreamWithContext(ctx)
		if err != nil {
			return
		}
		from := &stream{Stream: accepted}
		kind, _ := readByte(from)
		switch kind {
		case kindStarted:
			started(ctx)
		case kindLeave:
			leave(ctx)
		}
		_, _ = from.Write([]byte{statusOK}) // the client may have given up
		from.Close()
		if kind == kindQuit {
			return
		}
	}
}

// Warn sends a warning, and waits until the client has shown it, or until ctx ends.
func (l *Link) Warn(ctx context.Context, w Warning) {
	_ = tell(ctx, l.mux, kindWarning, w) // the client responds by closing
}

// End tells the client why the session ends, waits until the client has closed it or ctx ends, and closes the link.
func (l *Link) End(ctx context.Context, reason *Error) {
	_ = tell(ctx, l.mux, kindEnded, reason) // the client responds by closing
	l.Close()
}

// Done is closed when the connection has ended.
func (l *Link) Done() <-chan struct{} { return l.mux.CloseChan() }

// Close ends the session and its streams at once.
func (l *Link) Close() error { return l.mux.Close() }
