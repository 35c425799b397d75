package servers

import (
	"crypto/tls"
	"net/http"
	"testing"
)

// Vanish makes the connection of an HTTP/1 request silent instead of responding to it.
func Vanish(tb testing.TB, w http.ResponseWriter) {
	tb.Helper()
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		tb.Errorf("take over a connection: %v", err)
		return
	}
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	tb.Cleanup(func() { _ = conn.Close() })
	Silence(tb, conn)
}
