package joinapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"

	"github.com/hashicorp/yamux"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
)

// Session is the client's end of a session with one sidecar. It is safe for concurrent use.
type Session struct {
	Welcome Welcome
	// Warn gets the sidecar's warnings from several goroutines, unless it is nil. Set it before Serve.
	Warn func(Warning)
	mux  *yamux.Session
}

// Join opens a session over conn, a connection to the sidecar's HTTP API. token is the API token, or empty. ctx
// limits only the handshake. A refusal is an *Error. Call Serve next.
//
// Join, List and End own conn. It needs no deadlines, but its Close must interrupt Read and Write.
func Join(ctx context.Context, conn net.Conn, token string, hello Hello) (*Session, error) {
	response, in, err := exchange(ctx, conn, token, Request{Join: &hello})
	if err == nil && response.Welcome == nil {
		err = errors.New("the sidecar's response has no welcome")
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	mux, err := multiplex(yamux.Client, conn, in)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &Session{Welcome: *response.Welcome, mux: mux}, nil
}

// List returns the open sessions of a sidecar, sorted by name.
func List(ctx context.Context, conn net.Conn, token string) ([]Info, error) {
	defer conn.Close()
	response, _, err := exchange(ctx, conn, token, Request{List: true})
	return response.Sessions, err
}

// End ends a session on one sidecar, which then refuses that run with CodeEnded. by says who ends it. The error has
// CodeNotFound if there is no such session.
func End(ctx context.Context, conn net.Conn, token, name, by string) error {
	defer conn.Close()
	_, _, err := exchange(ctx, conn, token, Request{End: &Ending{Name: name, By: by}})
	return err
}

func exchange(ctx context.Context, conn net.Conn, token string, request Request) (Answer, io.Reader, error) {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	in := bufio.NewReader(conn)
	var response Answer
	request.Version = Version
	err := upgrade(conn, in, token)
	if err == nil {
		err = writeMessage(conn, request)
	}
	if err == nil {
		err = readMessage(in, maxResponse, &response)
	}
	switch {
	case !stop():
		err = ctx.Err()
	case err == nil && response.Error != nil:
		err = response.Error
	}
	return response, in, err
}

func upgrade(conn net.Conn, in *bufio.Reader, token string) error {
	req, err := http.NewRequest(http.MethodGet, "http://localhost"+Path, nil) //nolint:noctx // only written
	if err != nil {
		return err
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {Upgrade}}
	if token != "" {
		req.Header.Set("Dapr-Api-Token", token)
	}
	if err := req.Write(conn); err != nil {
		return err
	}
	resp, err := http.ReadResponse(in, req) //nolint:bodyclose // the caller closes conn
	if err != nil {
		return err
	}
	switch {
	case resp.StatusCode == http.StatusSwitchingProtocols:
		return nil
	case resp.StatusCode == http.StatusUnauthorized:
		return Errorf(CodeToken, "the sidecar refuses the API token")
	case capability.Sessions.Missing(resp.StatusCode):
		return Errorf(CodeNoRoute, "the sidecar does not accept sessions: it is too old, or its namespace had not opted in when its pod started")
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // the status says enough
	code := CodeUnavailable
	if resp.StatusCode == http.StatusForbidden {
		code = CodeForbidden
	}
	return Errorf(code, "the sidecar responds with the status %d: %q", resp.StatusCode, text)
}

// Serve connects each stream of the sidecar to the local app, until the session or ctx ends. An error of dial tells
// the sidecar that the app does not listen. Serve closes the session and all connections before it returns.
//
// The error is ctx's error, an *Error with the sidecar's reason, or ErrLost. The client may join again unless the code
// is CodeEnded.
func (s *Session) Serve(ctx context.Context, dial func(context.Context) (net.Conn, error)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	for {
		accepted, err := s.mux.AcceptStreamWithContext(ctx)
		if err != nil {
			break
		}
		running.Go(func() {
			from := &stream{Stream: accepted}
			defer from.Close()
			switch kind, _ := readByte(from); kind {
			case kindDial:
				splice(ctx, from, dial)
			case kindWarning:
				var w Warning
				if readMessage(from, maxRequest, &w) == nil && s.Warn != nil {
					s.Warn(w)
				}
			case kindEnded:
				if reason := new(Error); readMessage(from, maxRequest, reason) == nil {
					cancel(reason)
				}
			}
		})
	}
	cancel(ErrLost)
	s.mux.Close()
	running.Wait()
	return context.Cause(ctx)
}

func splice(ctx context.Context, sidecar *stream, dial func(context.Context) (net.Conn, error)) {
	app, err := dial(ctx)
	if err != nil {
		_, _ = sidecar.Write([]byte{statusNotListening}) // without it, the sidecar sends nothing either
		return
	}
	defer app.Close()
	defer context.AfterFunc(ctx, func() { app.Close() })()
	if _, err := sidecar.Write([]byte{statusOK}); err != nil {
		return
	}
	var responses sync.WaitGroup
	responses.Go(func() {
		if _, err := io.Copy(sidecar, app); err != nil {
			sidecar.Close()
			app.Close()
			return
		}
		_ = sidecar.CloseWrite() // never fails
	})
	// After a failed write, the app's response may still be unread.
	_, _ = io.Copy(app, sidecar)
	if half, ok := app.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // fails only if the app has closed the connection
	} else {
		app.Close()
	}
	responses.Wait()
}

// AppStarted tells the sidecar that the local app has been started again. A holder then waits until it listens, and
// reads what it declares. After Join, a holder does that by itself.
func (s *Session) AppStarted(ctx context.Context) error {
	if err := tell(ctx, s.mux, kindStarted, nil); err != nil {
		return fmt.Errorf("tell the sidecar that the app has started: %w", err)
	}
	return nil
}

// Leave makes the sidecar send nothing new to the session, and waits until the running calls and events have ended, or
// until ctx ends. Serve must still run. Call Close next.
func (s *Session) Leave(ctx context.Context) error { return tell(ctx, s.mux, kindLeave, nil) }

// Quit makes the sidecar end the session, which frees its name. A port forward may need a second to tell the sidecar
// of a closed connection. Serve must still run, and then returns ErrLost.
func (s *Session) Quit(ctx context.Context) {
	_ = tell(ctx, s.mux, kindQuit, nil) // without it, the session ends with its connection or its lease
}

// Close ends the session at once.
func (s *Session) Close() error { return s.mux.Close() }
