package app

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func post(ctx context.Context, c *Channel, path string) (*Response, error) {
	req := &Request{Verb: "POST", Path: path, Header: http.Header{}, Data: []byte("data"), ContentLength: 4}
	return c.Invoke(ctx, req)
}

func TestConnectionsAreReused(t *testing.T) {
	var opened atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/none":
			w.WriteHeader(http.StatusNoContent)
		case "/chunked":
			w.Header().Set("Trailer", "X-End")
			_, _ = io.WriteString(w, "a")
			_ = http.NewResponseController(w).Flush()
			_, _ = io.WriteString(w, "b")
			w.Header().Set("X-End", "1")
		case "/informed":
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(http.StatusProcessing)
			_, _ = io.WriteString(w, "ab")
		default:
			_, _ = io.WriteString(w, "ab")
		}
	}))
	server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			opened.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	c := channelTo(t, server.URL, Options{})
	for range 3 {
		for path, want := range map[string]string{"none": "", "chunked": "ab", "informed": "ab", "length": "ab"} {
			resp, err := post(t.Context(), c, path)
			require.NoError(t, err)
			require.Less(t, resp.Status, 300)
			require.Equal(t, want, body(t, resp))
			if path == "chunked" {
				require.Equal(t, http.Header{"X-End": {"1"}}, resp.Trailer)
			}
			head, err := c.Invoke(t.Context(), &Request{Verb: "HEAD", Path: path, Header: http.Header{}})
			require.NoError(t, err)
			require.Empty(t, body(t, head))
		}
	}
	require.EqualValues(t, 1, opened.Load())
}

// rawApp is an app that reads each request and responds to it as it is told.
func rawApp(t *testing.T, respond func(conn net.Conn, path string)) *Channel {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				in := bufio.NewReader(conn)
				for {
					req, err := http.ReadRequest(in)
					if err != nil {
						return
					}
					_, _ = io.Copy(io.Discard, req.Body)
					respond(conn, req.URL.Path)
				}
			}()
		}
	}()
	return channelTo(t, l.Addr().String(), Options{})
}

func TestOddApps(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
	responses := map[string]string{
		"/ok":       ok,
		"/twice":    ok + "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nwrong",
		"/old":      "HTTP/1.0 200 OK\r\n\r\nok",
		"/close":    "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok",
		"/nothing":  "",
		"/nonsense": "hello\r\n\r\n",
		"/endless":  "HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 2*maxHeader),
		"/hints":    strings.Repeat("HTTP/1.1 103 Early Hints\r\nLink: </x>\r\n\r\n", maxHeader/20),
		"/upgrade":  "HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\nxxx",
	}
	c := rawApp(t, func(conn net.Conn, path string) {
		_, _ = io.WriteString(conn, responses[path])
		if path != "/ok" && path != "/twice" {
			conn.Close()
		}
	})
	for path, want := range map[string]string{
		"/ok": "", "/twice": "", "/old": "", "/close": "", "/nothing": "EOF", "/nonsense": "malformed HTTP response",
		"/endless": errLargeHeader.Error(), "/hints": errLargeHeader.Error(),
	} {
		resp, err := post(t.Context(), c, path)
		if want != "" {
			require.ErrorContains(t, err, want, path)
		} else {
			require.NoError(t, err, path)
			require.Equal(t, "ok", body(t, resp), path)
		}
		resp, err = post(t.Context(), c, "/ok")
		require.NoError(t, err, "after %s", path)
		require.Equal(t, "ok", body(t, resp), "after %s", path)
	}
	_, err := c.Invoke(t.Context(), &Request{Path: "/ok", Header: http.Header{"X": {"a\nb"}}})
	require.ErrorContains(t, err, "invalid header field value")

	resp, err := post(t.Context(), c, "/upgrade")
	require.NoError(t, err)
	require.Equal(t, http.StatusSwitchingProtocols, resp.Status)
	require.NoError(t, resp.Close())
}

func TestCancelledCalls(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	left := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path == "/events" { // as with server-sent events, the body has no end
			_, _ = io.WriteString(w, "data: 1\n\n")
			_ = http.NewResponseController(w).Flush()
		}
		leave()
		<-r.Context().Done()
		left <- r.URL.Path
	}))
	defer server.Close()
	c := channelTo(t, server.URL, Options{})

	_, err := post(ctx, c, "slow")
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, "/slow", <-left, "the app learns that the caller has left")

	ctx, cancel := context.WithCancel(t.Context())
	resp, err := post(ctx, c, "events")
	require.NoError(t, err)
	event := make([]byte, 100)
	n, err := resp.Body.Read(event)
	require.NoError(t, err)
	require.Equal(t, "data: 1\n\n", string(event[:n]), "an event arrives before the end of the body")
	cancel()
	_, err = resp.Body.Read(event)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, resp.Close())
	require.Equal(t, "/events", <-left)

	resp, err = post(t.Context(), c, "events")
	require.NoError(t, err)
	require.NoError(t, resp.Close())
	require.Equal(t, "/events", <-left)
}

func TestAppClosesIdleConnections(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(echo))
	defer server.Close()
	c := channelTo(t, server.URL, Options{})
	for range 3 { // the app closes its idle connections, which must not make the next call fail
		resp, err := post(t.Context(), c, "")
		require.NoError(t, err)
		require.Equal(t, "data", body(t, resp))
		server.CloseClientConnections()
	}
}

// The app closes an idle connection when the next request is on its way.
func TestRequestOverAClosedConnection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	var requests atomic.Int32
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			in := bufio.NewReader(conn)
			if _, err := http.ReadRequest(in); err == nil {
				requests.Add(1)
				_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
				_, _ = http.ReadRequest(in)
				requests.Add(1)
			}
			_ = conn.Close()
		}
	}()
	c := channelTo(t, "http://"+l.Addr().String(), Options{})
	get := &Request{Verb: "GET", Path: "a", Header: http.Header{}}
	for _, want := range []int32{1, 3} { // the second one is sent again
		resp, err := c.Invoke(t.Context(), get)
		require.NoError(t, err)
		require.Equal(t, 200, resp.Status)
		require.Equal(t, want, requests.Load())
	}
	require.Equal(t, "true", get.Header.Get(RepeatedHeader))
	_, err = post(t.Context(), c, "a")
	require.Error(t, err, "the app may have processed it")
	require.EqualValues(t, 4, requests.Load())
}

// idleLimited is a connection of a server with an idle timeout, whose timer always fires just as the next request
// arrives. The client then gets a reset.
type idleLimited struct {
	*net.TCPConn
	limit time.Duration
	used  atomic.Int64 // the time of the last read or write, in Unix nanoseconds
}

func (c *idleLimited) idle() time.Duration {
	now := time.Now().UnixNano()
	if before := c.used.Swap(now); before != 0 {
		return time.Duration(now - before)
	}
	return 0
}

func (c *idleLimited) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	if n > 0 && c.idle() >= c.limit {
		_ = c.SetLinger(0)
		_ = c.Close()
		return 0, net.ErrClosed
	}
	return n, err
}

type idleLimitedListener struct {
	net.Listener
	limit time.Duration
}

func (l idleLimitedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &idleLimited{TCPConn: conn.(*net.TCPConn), limit: l.limit}, nil
}

func TestNoRequestMeetsTheIdleTimeoutOfTheApp(t *testing.T) {
	const limit = 2 * time.Second // that of gunicorn; uvicorn and Node.js have 5 seconds
	for name, tt := range map[string]struct {
		protocol Protocol
		size     int
	}{"small": {HTTP, 10}, "streamed": {HTTP, 2 * SmallBody}, "TLS": {HTTPS, 10}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var calls atomic.Int32
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				calls.Add(1)
			}))
			server.Listener = idleLimitedListener{server.Listener, limit}
			if tt.protocol == HTTPS {
				server.StartTLS()
			} else {
				server.Start()
			}
			defer server.Close()
			c := channelTo(t, server.URL, Options{Protocol: tt.protocol})
			send := func() {
				req := &Request{Verb: "POST", Path: "order", Header: http.Header{}}
				require.NoError(t, req.SetBody(io.NopCloser(strings.NewReader(strings.Repeat("x", tt.size))), int64(tt.size)))
				resp, err := c.Invoke(t.Context(), req)
				require.NoError(t, err)
				require.Empty(t, body(t, resp))
			}
			send()
			time.Sleep(limit) // the idle time is the input of this test
			send()
			require.EqualValues(t, 2, calls.Load())
		})
	}
}
