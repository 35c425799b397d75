package portforward

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	library "k8s.io/client-go/tools/portforward"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// The ports of the pod.
const (
	echoPort = iota + 1
	closedPort
	floodPort
)

const floodSize = 4 * unreadChunks

// cluster is an API server with the pod shop-1 in the namespace team.
type cluster struct {
	// webSocket and plain respond in place of the pod, unless they are nil.
	webSocket, plain http.HandlerFunc
	// tunnels counts those that were opened, and cutOff is the number of the last one that no longer reaches the node.
	tunnels, cutOff atomic.Int32
	// wire is the server's end of the last WebSocket.
	wire atomic.Pointer[net.Conn]
}

func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch isWebSocket := websocket.IsWebSocketUpgrade(r); {
	case r.URL.Path != "/prefix/api/v1/namespaces/team/pods/shop-1/portforward" || r.Header.Get("Authorization") != "Bearer secret":
		w.WriteHeader(http.StatusTeapot)
	case isWebSocket && c.webSocket != nil:
		c.webSocket(w, r)
	case isWebSocket:
		number := c.tunnels.Add(1)
		conn, err := (&websocket.Upgrader{Subprotocols: []string{"SPDY/3.1+portforward.k8s.io"}}).Upgrade(w, r, nil)
		if err == nil {
			c.wire.Store(new(conn.NetConn().(*tls.Conn).NetConn()))
			spdy.NewServerConnection(toNode{library.NewTunnelingConnection("server", conn), c, number}, servePod)
		}
	case c.plain != nil:
		c.plain(w, r)
	default:
		c.tunnels.Add(1)
		if _, err := httpstream.Handshake(r, w, []string{"portforward.k8s.io"}); err == nil {
			spdy.NewResponseUpgrader().UpgradeResponse(w, r, servePod)
		}
	}
}

// toNode loses what the node sends after the tunnel was cut off.
type toNode struct {
	net.Conn
	cluster *cluster
	number  int32
}

func (c toNode) Write(p []byte) (int, error) {
	if c.number <= c.cluster.cutOff.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func servePod(s httpstream.Stream, replied <-chan struct{}) error {
	go func() {
		<-replied
		if s.Headers().Get(corev1.StreamType) == corev1.StreamTypeError {
			io.WriteString(s, "a problem")
			return
		}
		defer s.Close()
		switch port, _ := strconv.Atoi(s.Headers().Get(corev1.PortHeader)); port {
		case echoPort:
			io.Copy(s, s)
		case floodPort:
			for range floodSize {
				io.WriteString(s, "x")
			}
		}
	}()
	return nil
}

func (c *cluster) config(t *testing.T) *rest.Config {
	t.Helper()
	server := httptest.NewUnstartedServer(c)
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return &rest.Config{Host: server.URL + "/prefix", BearerToken: "secret", TLSClientConfig: rest.TLSClientConfig{Insecure: true}}
}

func (c *cluster) forward(t *testing.T) *Forward {
	t.Helper()
	f := New(c.config(t), "team", "shop-1")
	t.Cleanup(f.Close)
	return f
}

func dial(t *testing.T, f *Forward, port int) net.Conn {
	t.Helper()
	conn, err := f.Dial(t.Context(), port)
	require.NoError(t, err)
	conn.SetDeadline(time.Now().Add(time.Minute)) // it fails if the pod has closed the connection already
	return conn
}

func requireEcho(t *testing.T, conn net.Conn) {
	t.Helper()
	_, err := io.WriteString(conn, "hello")
	require.NoError(t, err)
	got, err := io.ReadAll(io.LimitReader(conn, 5))
	require.NoError(t, err)
	require.Equal(t, "hello", string(got))
}

func readError(conn net.Conn) error {
	_, err := conn.Read(make([]byte, 1))
	return err
}

// gateway refuses as a proxy does.
func gateway(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "upgrade_failed", code) }
}

// apiServer refuses as the API server does.
func apiServer(code int, message string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(code)
		fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","message":%q,"code":%d}`, message, code)
	}
}

func TestConnectionsShareOneTunnel(t *testing.T) {
	otherProtocol := func(w http.ResponseWriter, r *http.Request) {
		if conn, err := new(websocket.Upgrader).Upgrade(w, r, nil); err == nil {
			conn.Close()
		}
	}
	for name, c := range map[string]*cluster{
		"both upgrades":                     {},
		"a gateway that refuses SPDY":       {plain: gateway(http.StatusForbidden)},
		"a user who may only create":        {webSocket: apiServer(http.StatusForbidden, "cannot get")},
		"a WebSocket with another protocol": {webSocket: otherProtocol},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.forward(t)
			kept := dial(t, f, echoPort)
			require.ErrorIs(t, readError(dial(t, f, closedPort)), io.EOF)
			require.NoError(t, dial(t, f, echoPort).Close())
			requireEcho(t, kept)
			require.EqualValues(t, 1, c.tunnels.Load())
			require.Equal(t, c.webSocket == nil, c.wire.Load() != nil, "a WebSocket comes first")

			f.Close()
			require.ErrorIs(t, readError(kept), io.EOF)
			_, err := f.Dial(t.Context(), echoPort)
			require.ErrorIs(t, err, net.ErrClosed)
		})
	}
}

func TestBothUpgradesUseTheProxy(t *testing.T) {
	var connects atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		connects.Add(1)
		server, err := net.Dial("tcp", r.Host)
		if !assert.NoError(t, err) {
			return
		}
		client, _, _ := http.NewResponseController(w).Hijack()
		defer client.Close()
		io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			io.Copy(server, client)
			server.Close()
		}()
		io.Copy(client, server)
	}))
	defer proxy.Close()
	config := (&cluster{webSocket: gateway(http.StatusBadRequest)}).config(t)
	config.Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(proxy.URL) }
	f, err := Open(t.Context(), config, "team", "shop-1")
	require.NoError(t, err)
	requireEcho(t, dial(t, f, echoPort))
	require.EqualValues(t, 2, connects.Load())
}

func TestOnlyTheAPIServerForbids(t *testing.T) {
	cannotGet, noSPDY := apiServer(http.StatusForbidden, "cannot get"), gateway(http.StatusForbidden)
	for _, tt := range []struct {
		webSocket, plain http.HandlerFunc
		want             string
		forbidden        bool
	}{
		{cannotGet, apiServer(http.StatusForbidden, "cannot create"), "cannot create", true},
		{cannotGet, noSPDY, "cannot get", true},
		{cannotGet, apiServer(http.StatusServiceUnavailable, "no kubelet"), "no kubelet", false},
		{cannotGet, gateway(http.StatusNotFound), "404 Not Found", false},
		{apiServer(http.StatusNotFound, "no such pod"), noSPDY, "no such pod", false},
		{noSPDY, noSPDY, `SPDY (403 Forbidden "upgrade_failed") reaches it; check that it runs, and that proxies`, false},
	} {
		_, err := Open(t.Context(), (&cluster{webSocket: tt.webSocket, plain: tt.plain}).config(t), "team", "shop-1")
		require.ErrorContains(t, err, "forward a port of the pod shop-1: ")
		require.ErrorContains(t, err, tt.want)
		require.Equal(t, tt.forbidden, apierrors.IsForbidden(err), err)
	}
}

func TestAnInterruptEndsAnUnansweredUpgrade(t *testing.T) {
	for _, upgrade := range []string{"WebSocket", "SPDY"} {
		ctx, cancel := context.WithCancel(t.Context())
		var closed atomic.Bool
		hold := func(_ http.ResponseWriter, r *http.Request) {
			cancel()
			<-r.Context().Done()
			closed.Store(true)
		}
		c := &cluster{webSocket: hold}
		if upgrade == "SPDY" {
			c = &cluster{webSocket: gateway(http.StatusBadRequest), plain: hold}
		}
		_, err := Open(ctx, c.config(t), "team", "shop-1")
		require.ErrorIs(t, err, context.Canceled)
		eventually.True(t, closed.Load, "the connection for %s is closed", upgrade)
	}
}

// The cases wait side by side, whatever the limit for parallel tests is.
func TestSilence(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	var cases sync.WaitGroup
	defer cases.Wait()
	run := func(name string, test func(*testing.T)) { cases.Go(func() { t.Run(name, test) }) }

	run("an upgrade gets no response", func(t *testing.T) {
		t.Helper()
		c := &cluster{webSocket: func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }}
		_, err := Open(t.Context(), c.config(t), "team", "shop-1")
		require.ErrorIs(t, err, errNoResponse)
	})
	run("the node is gone behind the API server", func(t *testing.T) {
		t.Helper()
		c := new(cluster)
		f := c.forward(t)
		conn := dial(t, f, echoPort)
		c.cutOff.Store(1)
		require.ErrorIs(t, readError(conn), errSilent)
		requireEcho(t, dial(t, f, echoPort))
	})
	run("the API server is gone", func(t *testing.T) {
		t.Helper()
		c := new(cluster)
		f := c.forward(t)
		conn, first := dial(t, f, echoPort), f.current()
		servers.Silence(t, *c.wire.Load())
		require.Error(t, readError(conn))
		eventually.True(t, func() bool { return first.ended.Err() != nil }, "the tunnel ends")
		requireEcho(t, dial(t, f, echoPort))
	})
	run("a pod that says nothing and a slow reader are not silence", func(t *testing.T) {
		t.Helper()
		idle, unread := dial(t, new(cluster).forward(t), echoPort), dial(t, new(cluster).forward(t), floodPort)
		require.NoError(t, idle.SetReadDeadline(time.Now().Add(deadpeer.Limit+2*deadpeer.ProbeInterval)))
		require.ErrorContains(t, readError(idle), "timeout")
		require.NoError(t, idle.SetReadDeadline(time.Now().Add(time.Minute)))
		requireEcho(t, idle)
		got, err := io.ReadAll(unread)
		require.NoError(t, err)
		require.Equal(t, strings.Repeat("x", floodSize), string(got))
	})
	run("an unread connection does not stop the others", func(t *testing.T) {
		t.Helper()
		c := new(cluster)
		f := c.forward(t)
		kept, unread := dial(t, f, echoPort), dial(t, f, floodPort)
		eventually.True(t, func() bool {
			_, err := unread.Write(nil)
			return err != nil
		}, "it is cut off")
		requireEcho(t, kept)
		require.EqualValues(t, 1, c.tunnels.Load())
	})
}
