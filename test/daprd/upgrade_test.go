package daprd

import (
	"bufio"
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// chat is an app that accepts WebSockets and the protocol "raw".
type chat struct {
	// ended gets a value for each WebSocket that has ended.
	ended chan error
	// raw gets the connections of the protocol "raw".
	raw chan *rawConn
}

func newChat() *chat { return &chat{make(chan error, 100), make(chan *rawConn, 1)} }

// rawConn is one end of a connection after its handshake.
type rawConn struct {
	io.Reader
	conn net.Conn
}

func (c *rawConn) closeWrite() error { return c.conn.(interface{ CloseWrite() error }).CloseWrite() }

func (c *chat) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/members":
		w.Header().Set("WWW-Authenticate", "Bearer")
		http.Error(w, "members only", http.StatusUnauthorized)
	case r.Header.Get("Upgrade") == "raw":
		conn, in, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		_ = conn.SetDeadline(time.Now().Add(rig.Deadline))
		if r.URL.Path == "/other" {
			fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n")
			conn.Close()
			return
		}
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: raw\r\n\r\nhello ")
		c.raw <- &rawConn{in, conn}
	case websocket.IsWebSocketUpgrade(r):
		seen := http.Header{"X-Seen": {r.URL.RequestURI()}, "X-Caller": r.Header["Dapr-Caller-App-Id"], "X-Token": r.Header["Dapr-Api-Token"]}
		ws, err := (&websocket.Upgrader{Subprotocols: []string{"chat"}}).Upgrade(w, r, seen)
		if err != nil {
			return
		}
		defer ws.Close()
		for err == nil {
			var message []byte
			if _, message, err = ws.ReadMessage(); err == nil {
				err = ws.WriteMessage(websocket.BinaryMessage, message)
			}
		}
		c.ended <- err
	default:
		fmt.Fprintf(w, "plain %s", r.Header.Get("Upgrade"))
	}
}

// dial opens a WebSocket. It is nil after a refusal.
func (s *sidecar) dial(path string, header http.Header) (*websocket.Conn, rig.Answer) {
	s.T.Helper()
	dialer := websocket.Dialer{Subprotocols: []string{"chat"}, HandshakeTimeout: rig.Deadline}
	ws, res, err := dialer.Dial("ws"+strings.TrimPrefix(s.URL, "http")+path, header)
	require.NotNil(s.T, res, err)
	body, _ := io.ReadAll(res.Body)
	if ws != nil {
		s.T.Cleanup(func() { ws.Close() })
		require.NoError(s.T, ws.SetReadDeadline(time.Now().Add(rig.Deadline)))
	}
	return ws, rig.Answer{Status: res.StatusCode, Header: res.Header, Body: string(body)}
}

// join opens a WebSocket that works.
func (s *sidecar) join(path string, header http.Header) (*websocket.Conn, http.Header) {
	s.T.Helper()
	ws, a := s.dial(path, header)
	require.Equal(s.T, http.StatusSwitchingProtocols, a.Status, "%s: %s", path, a.Body)
	require.Equal(s.T, "chat", ws.Subprotocol())
	requireEcho(s.T, ws, []byte("hello"))
	return ws, a.Header
}

// dialRaw changes to the protocol "raw". It sends "early " before the response.
func (s *sidecar) dialRaw(path string) *rawConn {
	s.T.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.URL, "http://"))
	require.NoError(s.T, err)
	s.T.Cleanup(func() { conn.Close() })
	require.NoError(s.T, conn.SetDeadline(time.Now().Add(rig.Deadline)))
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nConnection: keep-alive, upgrade\r\nUpgrade: h2c, raw\r\nContent-Length: 0\r\n\r\nearly ", path)
	in := bufio.NewReader(conn)
	res, err := http.ReadResponse(in, nil)
	require.NoError(s.T, err)
	require.Equal(s.T, http.StatusSwitchingProtocols, res.StatusCode)
	return &rawConn{in, conn}
}

func requireEcho(t *testing.T, ws *websocket.Conn, message []byte) {
	t.Helper()
	require.NoError(t, ws.WriteMessage(websocket.BinaryMessage, message))
	_, got, err := ws.ReadMessage()
	require.NoError(t, err)
	require.True(t, bytes.Equal(message, got), "the echo differs")
}

func requireCutOff(t *testing.T, ws *websocket.Conn) {
	t.Helper()
	_, _, err := ws.ReadMessage()
	require.True(t, websocket.IsCloseError(err, websocket.CloseAbnormalClosure), "%v", err)
}

func TestWebSocketsWithAccessRules(t *testing.T) {
	t.Parallel()
	args, env := newAuthority(t, "{}")
	env = append(env, "DAPR_API_TOKEN=api", "APP_API_TOKEN=app")
	home, app, token := t.TempDir(), newChat(), http.Header{"Dapr-Api-Token": {"api"}}
	callee := start(t, "callee", rig.Given{Home: home, Env: env, Config: accessRules, Args: append([]string{"--app-port", httpApp(t, app.ServeHTTP), "--app-max-concurrency", "1"}, args...)})
	callee.WaitFor("/v1.0/healthz")
	caller := start(t, "caller", rig.Given{Home: home, Env: env, Args: args})

	ws, header := caller.join("/v1.0/invoke/callee/method/a%20b/?room=1", token)
	require.Equal(t, []string{"/a%20b/?room=1", "caller", "app"}, []string{header.Get("X-Seen"), header.Get("X-Caller"), header.Get("X-Token")})
	requireEcho(t, ws, bytes.Repeat([]byte("above the body limit "), 250_000))
	// The open connections leave the only slot free.
	second, _ := caller.join("/live", http.Header{"Dapr-Api-Token": {"api"}, "Dapr-App-Id": {"callee"}})
	own, _ := callee.join("/v1.0/invoke/callee/method/live", token)

	_, a := caller.dial("/v1.0/invoke/callee/method/live", nil)
	require.Equal(t, http.StatusUnauthorized, a.Status)
	_, a = caller.dial("/v1.0/invoke/callee/method/admin", token)
	require.Equal(t, http.StatusForbidden, a.Status, a.Body)
	for _, from := range []*sidecar{caller, callee} {
		_, a = from.dial("/v1.0/invoke/callee/method/members", token)
		require.Equal(t, []any{http.StatusUnauthorized, "Bearer", "members only\n"}, []any{a.Status, a.Header.Get("WWW-Authenticate"), a.Body})
	}

	require.NoError(t, ws.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(4000, "")))
	require.True(t, websocket.IsCloseError(rig.Next(t, app.ended), 4000))
	_, _, err := ws.ReadMessage()
	require.True(t, websocket.IsCloseError(err, 4000), "%v", err)

	callee.stop() // its exit code says that it has cut off no running call
	requireCutOff(t, second)
	requireCutOff(t, own)
}

func TestWebSocketsWithPoliciesAndMiddleware(t *testing.T) {
	t.Parallel()
	home, spans := t.TempDir(), newCollector(t)
	callee := start(t, "callee", rig.Given{
		Home: home, Args: []string{"--app-port", httpApp(t, newChat().ServeHTTP)},
		Resources: component("alias", "middleware.http.routeralias", `routes={"/live": "/room"}`),
		Config:    spans.tracing() + pipeline("appHttpPipeline", "alias routeralias"),
	})
	caller := start(t, "caller", rig.Given{
		Home: home, Config: spans.tracing() + pipeline("httpPipeline", "alias routeralias"),
		Resources: component("alias", "middleware.http.routeralias", `routes={"/chat": "/v1.0/invoke/callee/method/live"}`) + `---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    retries:
      often: {policy: constant, duration: 1ms, maxRetries: 60}
    timeouts:
      short: 1s
  targets:
    apps:
      callee: {retry: often, timeout: short}
`,
	})
	ws, header := caller.join("/chat", nil)
	require.Equal(t, "/room", header.Get("X-Seen"))
	timeout := time.After(time.Second)

	// The handshake is recorded while the connection is open. An attempt that took too long has another status.
	handshake := func(app string) string {
		return spans.spanWith(app, "CallLocal/callee/live", "dapr.status_code", "101").TraceID
	}
	require.Equal(t, handshake("caller"), handshake("callee"))
	require.Regexp(t, `dapr_http_server_request_count\{.*status="101".*\} 1`, caller.metrics())

	<-timeout
	requireEcho(t, ws, []byte("after the time-out"))
	replaceFile(t, callee.ConfigFile, configuration("  features: []\n"))
	callee.reload()
	eventually.True(t, func() bool {
		_, header := caller.join("/chat", nil)
		return header.Get("X-Seen") == "/live"
	}, "the new pipeline is in use")
	requireEcho(t, ws, []byte("after the reload"))
	caller.stop()
	requireCutOff(t, ws)
}

func TestUpgradesOfServersWithAndWithoutTLS(t *testing.T) {
	t.Parallel()
	app := newChat()
	secure := tlsServer(t, app.ServeHTTP)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	s := start(t, "a", rig.Given{
		Args: []string{"--app-protocol", "https", "--app-port", portOf(secure.URL)},
		Resources: fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: HTTPEndpoint\nmetadata: {name: outside}\nspec:\n  baseUrl: %s\n  clientTLS:\n    rootCA: {value: %q}\n",
			secure.URL, ca),
	})
	for _, target := range []string{"a", "outside", "http://127.0.0.1:" + httpApp(t, app.ServeHTTP)} {
		path := "/v1.0/invoke/" + target + "/method/live"
		require.Equal(t, "plain ", s.Call(http.MethodGet, path, "").Body) // over HTTP/2, if the server has it
		s.join(path, nil)
		client := s.dialRaw(path)
		requireHalfClose(t, client, "early ", rig.Next(t, app.raw), "hello ")
	}
}

// requireHalfClose checks that second can still send after first has ended its direction. The texts are
// what each has sent before.
func requireHalfClose(t *testing.T, first *rawConn, firstSent string, second *rawConn, secondSent string) {
	t.Helper()
	require.NoError(t, first.closeWrite())
	got, err := io.ReadAll(second)
	require.NoError(t, err)
	require.Equal(t, firstSent, string(got))
	rest := strings.Repeat("0123456789", 300_000)
	go func() {
		fmt.Fprint(second.conn, rest)
		second.conn.Close()
	}()
	got, err = io.ReadAll(first)
	require.NoError(t, err)
	require.Len(t, got, len(secondSent+rest))
	require.Zero(t, strings.Compare(secondSent+rest, string(got)))
	first.conn.Close()
}

func TestOtherUpgrades(t *testing.T) {
	t.Parallel()
	app := newChat()
	caller, _ := pair(t, "--app-port", httpApp(t, app.ServeHTTP))
	const path = "/v1.0/invoke/callee/method/live"

	client := caller.dialRaw(path)
	requireHalfClose(t, client, "early ", rig.Next(t, app.raw), "hello ")
	client = caller.dialRaw(path)
	requireHalfClose(t, rig.Next(t, app.raw), "hello ", client, "early ")

	for offer, want := range map[string]string{"h2c": "plain ", "TLS/1.2": "plain ", "unknown/2": "plain unknown/2"} {
		require.Equal(t, want, caller.Call(http.MethodPost, path, "body", "Connection: Upgrade", "Upgrade: "+offer).Body)
	}
	a := caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/other", "", "Connection: Upgrade", "Upgrade: raw")
	require.Equal(t, http.StatusInternalServerError, a.Status)
	require.Contains(t, a.Body, "with an offered protocol (raw)")

	// A side that does not read stops the writer, but no other call, and loses nothing.
	client = caller.dialRaw(path)
	server := rig.Next(t, app.raw)
	defer server.conn.Close()
	for _, c := range []struct{ from, to *rawConn }{{server, client}, {client, server}} {
		sent, chunk := len("hello "), make([]byte, 1<<20)
		for err := error(nil); !errors.Is(err, os.ErrDeadlineExceeded); {
			require.NoError(t, err)
			require.Less(t, sent, 256<<20, "the sidecars buffer without a limit")
			require.NoError(t, c.from.conn.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
			var n int
			n, err = c.from.conn.Write(chunk)
			sent += n
		}
		caller.join(path, nil)
		require.NoError(t, c.from.closeWrite())
		got, err := io.Copy(io.Discard, c.to)
		require.NoError(t, err)
		require.EqualValues(t, sent, got)
	}
}

func TestAKilledSidecarEndsItsWebSockets(t *testing.T) {
	t.Parallel()
	app := newChat()
	caller, callee := pair(t, "--app-port", httpApp(t, app.ServeHTTP))
	caller.join("/v1.0/invoke/callee/method/live", nil)
	caller.Kill()
	require.True(t, websocket.IsCloseError(rig.Next(t, app.ended), websocket.CloseAbnormalClosure))

	ws, _ := start(t, "other", rig.Given{Home: callee.Home}).join("/v1.0/invoke/callee/method/live", nil)
	callee.Kill()
	requireCutOff(t, ws)
}
