package sameuser

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

const (
	// maxExplaining limits the refused connections of a listener that are kept open for their response.
	maxExplaining = 16
	// explainTimeout is how long a refused connection stays open.
	explainTimeout = 5 * time.Second
	// permissionDenied is the status code of gRPC.
	permissionDenied = "7"
)

// refuse ends the connection of another user. It does not block.
func (l listener) refuse(conn net.Conn, user int) {
	if l.guard.Refused != nil {
		l.guard.Refused(user)
	}
	if l.guard.Advice == "" {
		_ = conn.Close() // nothing was sent
		return
	}
	select {
	case l.explaining <- struct{}{}:
		go func() {
			explain(conn, fmt.Sprintf("this port belongs to the user ID %d, and refuses the user ID %d: %s", os.Getuid(), user, l.guard.Advice))
			<-l.explaining
		}()
	default:
		_ = conn.Close() // nothing was sent
	}
}

// explain responds to the HTTP or gRPC requests of one connection with an error. It returns when that is closed.
func explain(conn net.Conn, reason string) {
	server := &http.Server{
		Handler: refusal(reason), Protocols: new(http.Protocols),
		ReadHeaderTimeout: explainTimeout, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	closed := make(chan struct{})
	server.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			close(closed)
		}
	}
	_ = server.Serve(&single{conn: conn}) // it returns at its second Accept, and the connection is still served
	select {
	case <-closed:
	case <-time.After(explainTimeout):
		_ = conn.Close() // the client has had its time
	}
}

func refusal(reason string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			w.Header().Set("Connection", "close")
			http.Error(w, reason, http.StatusForbidden)
			return
		}
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Grpc-Status", permissionDenied)
		w.Header().Set("Grpc-Message", url.PathEscape(reason))
	}
}

// single is a listener with one connection.
type single struct {
	conn     net.Conn
	accepted bool
}

// Accept implements net.Listener.
func (s *single) Accept() (net.Conn, error) {
	if s.accepted {
		return nil, net.ErrClosed
	}
	s.accepted = true
	return s.conn, nil
}

// Close implements net.Listener. The connection stays open.
func (*single) Close() error { return nil }

// Addr implements net.Listener.
func (s *single) Addr() net.Addr { return s.conn.LocalAddr() }
