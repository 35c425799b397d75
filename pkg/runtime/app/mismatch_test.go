package app

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

const kestrelComplaint = "An HTTP/1.x request was sent to an HTTP/2 only endpoint."

// serveOnly starts an HTTP server that speaks only these protocols.
func serveOnly(t *testing.T, h http.HandlerFunc, protocols ...Protocol) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	t.Cleanup(s.Close)
	if protocols[0] == HTTPS {
		s.EnableHTTP2 = true
		s.StartTLS()
		return s
	}
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(protocols[0] == HTTP)
	s.Config.Protocols.SetUnencryptedHTTP2(protocols[len(protocols)-1] == H2C)
	s.Start()
	return s
}

func errorOf(t *testing.T, c *Channel, path string) error {
	t.Helper()
	resp, err := c.Invoke(t.Context(), &Request{Path: path, Header: http.Header{}, Data: []byte("x"), ContentLength: 1})
	if err != nil {
		return err
	}
	return resp.Close()
}

func TestEachWrongProtocolIsNamedAndNotSent(t *testing.T) {
	t.Parallel()
	secure := serveOnly(t, http.NotFound, HTTPS)
	ports := map[Protocol]string{
		HTTP: serveOnly(t, http.NotFound, HTTP).URL, H2C: serveOnly(t, http.NotFound, H2C).URL, HTTPS: secure.URL,
		GRPC:  serveGRPC(t, func(*grpc.Server) {}),
		GRPCS: serveGRPC(t, func(*grpc.Server) {}, grpc.Creds(credentials.NewServerTLSFromCert(&secure.TLS.Certificates[0]))),
	}
	calls := map[string]func(*Channel) error{
		"invocation": func(c *Channel) error { return errorOf(t, c, "/x") },
		"large event": func(c *Channel) (err error) {
			data := make([]byte, 1<<20)
			if c.Protocol().IsHTTP() {
				_, err = c.Invoke(t.Context(), &Request{Path: "/x", Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(data)), ContentLength: -1})
			} else {
				_, err = Callback(t.Context(), c, runtimev1.AppCallbackClient.OnTopicEvent, &runtimev1.TopicEventRequest{Data: data})
			}
			return err
		},
	}
	var all sync.WaitGroup // a gRPC call waits a second for its connection
	defer all.Wait()
	for spoken, at := range ports {
		for configured := range ports {
			c := channelTo(t, at, Options{Protocol: configured})
			for kind, call := range calls {
				all.Go(func() {
					err := call(c)
					name := fmt.Sprintf("%s over %s to %s: %v", kind, configured, spoken, err)
					assert.Equal(t, spoken != configured, NotSent(err), name)
					assert.Equal(t, spoken != configured, c.ProtocolMismatch(t.Context()) != nil, name)
					if spoken != configured {
						assert.ErrorContains(t, err, fmt.Sprintf("use --app-protocol %s (in a pod, the annotation dapr.io/app-protocol)", spoken), name)
					}
				})
			}
		}
	}
}

func TestTheProtocolOfAnAppThatRespondsSlowlyIsNamed(t *testing.T) {
	t.Parallel()
	slow := grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
		time.Sleep(greetingTimeout + 100*time.Millisecond)
		return status.Error(codes.Unimplemented, "no subscriptions")
	})
	c := channelTo(t, serveGRPC(t, func(*grpc.Server) {}, slow), Options{Protocol: HTTP})
	require.ErrorContains(t, errorOf(t, c, "/x"), "use --app-protocol grpc ")
}

func TestAServerThatSpeaksTheProtocolHasNoMismatch(t *testing.T) {
	t.Parallel()
	server := serveOnly(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/relay":
			http.Error(w, kestrelComplaint, http.StatusBadRequest)
		case "/media":
			w.WriteHeader(http.StatusUnsupportedMediaType)
		default:
			panic(http.ErrAbortHandler)
		}
	}, HTTP, H2C)
	for _, p := range []Protocol{HTTP, H2C} {
		for _, path := range []string{"/relay", "/media", "/crash"} {
			c := channelTo(t, server.URL, Options{Protocol: p})
			err := errorOf(t, c, path)
			require.Equal(t, path == "/crash", err != nil, "%s %s: %v", p, path, err)
			require.False(t, NotSent(err))
			require.NoError(t, c.ProtocolMismatch(t.Context()))
		}
	}
}

func TestACallBeforeTheProtocolChangedMayHaveRun(t *testing.T) {
	t.Parallel()
	var onlyHTTP2 atomic.Bool
	server := &http.Server{Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/replace" {
			onlyHTTP2.Store(true)
			panic(http.ErrAbortHandler)
		}
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server.SetKeepAlivesEnabled(false)
	go server.Serve(kestrelListener{l, &onlyHTTP2})
	defer server.Close()
	c := channelTo(t, l.Addr().String(), Options{})
	require.NoError(t, c.WaitListening(t.Context()))
	require.NoError(t, errorOf(t, c, "/x"))

	err = errorOf(t, c, "/replace")
	require.ErrorContains(t, err, "--app-protocol h2c")
	require.False(t, NotSent(err))
	require.True(t, NotSent(errorOf(t, c, "/x")))
	waiting, cancel := context.WithTimeout(t.Context(), hangUpWait)
	defer cancel()
	require.Error(t, c.WaitListening(waiting), "events and jobs keep waiting")

	onlyHTTP2.Store(false)
	require.NoError(t, c.WaitListening(t.Context()))
	require.NoError(t, c.ProtocolMismatch(t.Context()))
	require.NoError(t, errorOf(t, c, "/x"))
}

// kestrelListener rejects HTTP/1.1 as Kestrel does, on the connections that it accepts while onlyHTTP2 is set.
type kestrelListener struct {
	net.Listener
	onlyHTTP2 *atomic.Bool
}

func (l kestrelListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil && l.onlyHTTP2.Load() {
		conn = kestrelConn{conn}
	}
	return conn, err
}

type kestrelConn struct{ net.Conn }

func (c kestrelConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if start := string(p[:n]); strings.HasPrefix(start, "POST ") || strings.HasPrefix(start, "OPTIONS ") {
		fmt.Fprintf(c, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(kestrelComplaint), kestrelComplaint)
		_, _ = io.Copy(io.Discard, c.Conn)
		return 0, io.EOF
	}
	return n, err
}

func TestAGRPCCallThatAnHTTPRouteHasTakenWasSent(t *testing.T) {
	t.Parallel()
	server := serveOnly(t, func(http.ResponseWriter, *http.Request) {}, H2C)
	err := errorOf(t, channelTo(t, server.URL, Options{Protocol: GRPC}), "x")
	require.ErrorContains(t, err, "--app-protocol h2c")
	require.False(t, NotSent(err))
}

func TestAGRPCServerMayRespondToCallbacksWith404(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.Handle("/own.Service/", grpc.NewServer())
	c := channelTo(t, serveOnly(t, mux.ServeHTTP, H2C).URL, Options{Protocol: GRPC})
	_, err := Callback(t.Context(), c, runtimev1.AppCallbackClient.ListTopicSubscriptions, new(emptypb.Empty))
	require.Equal(t, codes.Unimplemented, status.Code(err))
	require.Error(t, c.ProtocolMismatch(t.Context()))

	conn, release, err := c.Conn(t.Context())
	require.NoError(t, err)
	defer release()
	require.ErrorContains(t, conn.Invoke(t.Context(), "/own.Service/Get", new(emptypb.Empty), new(emptypb.Empty)), "unknown service")
	require.NoError(t, c.ProtocolMismatch(t.Context()))
}

func TestAFailedHealthCheckNamesTheProtocol(t *testing.T) {
	t.Parallel()
	c := channelTo(t, serveGRPC(t, func(*grpc.Server) {}), Options{Health: &HealthOptions{}})
	_, err := c.probeHealth(t.Context())
	require.Error(t, err)
	close(c.health.checked)
	err = errorOf(t, c, "/x")
	require.ErrorContains(t, err, "--app-protocol grpc")
	require.True(t, NotSent(err))
}
