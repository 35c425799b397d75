package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/network/idleconn"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// connect returns a server that accepts direct connections, and a client that has one.
func connect(t *testing.T, secret string, h handler) (*countingServer, *Client, Target) {
	t.Helper()
	if !idleconn.Supported {
		t.Skip("this system has no direct connections")
	}
	var learning atomic.Bool
	learning.Store(true)
	response := handler(func(ctx context.Context, r *app.Request) (*app.Response, error) {
		if learning.Load() {
			_, overGRPC := grpc.Method(ctx)
			learning.Store(overGRPC)
			return &app.Response{Status: 200, Header: http.Header{}}, nil
		}
		return h(ctx, r)
	})
	s := &countingServer{DirectServer: NewDirectServer(response, DirectOptions{Secret: secret, MaxMessage: 100 << 10})}
	s.TransportCredentials = s.Credentials(nil)
	to := serve(t, func(r grpc.ServiceRegistrar) { Register(r, response, 100<<10, true) }, append(ServerOptions(), grpc.Creds(s))...)
	to.Secret = secret
	t.Cleanup(func() { require.NoError(t, s.Shutdown(time.Minute)) })
	c := client(t)
	_, err := c.Invoke(t.Context(), to, request(t, "GET", nil, 0))
	require.NoError(t, err)
	require.Zero(t, s.connections())
	eventually.True(t, func() bool { // if a connection takes long to open, calls use gRPC for a while
		_, err := c.Invoke(t.Context(), to, request(t, "GET", nil, 0))
		require.NoError(t, err)
		return !learning.Load()
	}, "a call is direct")
	return s, c, to
}

// countingServer counts the open connections that its credentials have taken from gRPC.
type countingServer struct {
	*DirectServer
	credentials.TransportCredentials
	direct sync.Map // of *net.TCPConn
}

func (s *countingServer) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := s.TransportCredentials.ServerHandshake(raw)
	if errors.Is(err, credentials.ErrConnDispatched) {
		s.direct.Store(raw, nil)
	}
	return conn, info, err
}

func (s *countingServer) connections() (open int) {
	for conn := range s.direct.Range {
		if raw, err := conn.(*net.TCPConn).SyscallConn(); err == nil && raw.Control(func(uintptr) {}) == nil {
			open++
		}
	}
	return open
}

func TestDirectCalls(t *testing.T) {
	large := strings.Repeat("0123456789abcdef", 5000)
	s, c, to := connect(t, "secret", func(_ context.Context, r *app.Request) (*app.Response, error) {
		resp := &app.Response{Status: 201, Header: http.Header{"X-Path": {r.Path + "?" + r.Query}}, Data: r.Data}
		switch r.Verb {
		case "GET":
			resp.Data, resp.Body = nil, io.NopCloser(strings.NewReader(large))
		case "PUT":
			return nil, status.Error(codes.PermissionDenied, "no")
		case "PATCH":
			resp.Body = io.NopCloser(io.MultiReader(strings.NewReader("half"), broken{}))
		case "DELETE":
			panic("a fault")
		case "OPTIONS": // a slow call
			time.Sleep(30 * time.Millisecond)
		}
		return resp, nil
	})
	for range 3 {
		req := request(t, "POST", strings.NewReader("hello"), 5)
		req.Query = "a=b"
		resp, err := c.Invoke(t.Context(), to, req)
		require.NoError(t, err)
		require.Equal(t, 201, resp.Status)
		require.Equal(t, "m?a=b", resp.Header.Get("X-Path"))
		require.Equal(t, "hello", read(t, resp))

		resp, err = c.Invoke(t.Context(), to, request(t, "GET", nil, 0))
		require.NoError(t, err)
		require.Equal(t, large, read(t, resp))

		_, err = c.Invoke(t.Context(), to, request(t, "PUT", nil, 0))
		require.Equal(t, codes.PermissionDenied, status.Code(err))

		_, err = c.Invoke(t.Context(), to, request(t, "DELETE", nil, 0))
		require.Equal(t, codes.Internal, status.Code(err))
		require.NotContains(t, err.Error(), "fault")

		_, err = c.Invoke(t.Context(), to, request(t, "OPTIONS", nil, 0))
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return s.connections() == 1 }, time.Minute, time.Millisecond, "the calls share a connection")

	resp, err := c.Invoke(t.Context(), to, request(t, "PATCH", strings.NewReader("a "), 2))
	require.NoError(t, err)
	data, err := io.ReadAll(resp.Reader())
	require.Equal(t, "a half", string(data))
	require.ErrorContains(t, err, "unexpected EOF")
	require.NoError(t, resp.Close())

	_, err = c.Invoke(t.Context(), to, request(t, "POST", strings.NewReader(large), int64(len(large))))
	require.NoError(t, err, "a streamed request uses gRPC")
	require.Eventually(t, func() bool { return s.connections() == 0 }, time.Minute, time.Millisecond)
}

// The app has responded, so the code must not be one after which the caller sends the request again.
func TestDirectResponseIsTooLarge(t *testing.T) {
	_, c, to := connect(t, "", func(context.Context, *app.Request) (*app.Response, error) {
		return &app.Response{Status: 200, Header: http.Header{}, Data: make([]byte, defaults.MaxBodySize+wire.HeaderRoom)}, nil
	})
	_, err := c.Invoke(t.Context(), to, request(t, "POST", nil, 0))
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "the message is too large")
}

// The called app learns that the caller has left, before and after the response has begun.
func TestDirectCallerLeaves(t *testing.T) {
	caller, leave := context.WithCancel(t.Context())
	defer leave()
	left := make(chan struct{})
	_, c, to := connect(t, "", func(ctx context.Context, r *app.Request) (*app.Response, error) {
		context.AfterFunc(ctx, func() { left <- struct{}{} })
		if r.Verb == "GET" {
			leave()
			<-ctx.Done()
			return nil, ctx.Err()
		}
		body, _ := io.Pipe()
		context.AfterFunc(ctx, func() { body.Close() })
		return &app.Response{Status: 200, Header: http.Header{}, Body: body}, nil
	})
	_, err := c.Invoke(caller, to, request(t, "GET", nil, 0))
	require.Equal(t, codes.Canceled, status.Code(err))
	<-left

	resp, err := c.Invoke(t.Context(), to, request(t, "POST", nil, 0))
	require.NoError(t, err)
	closeWhileReading(t, resp)
	<-left
}

// While the server ends, each request is processed once: here or, over gRPC, by its successor.
func TestDirectServerEnds(t *testing.T) {
	var processed atomic.Int64
	s, c, to := connect(t, "", func(context.Context, *app.Request) (*app.Response, error) {
		processed.Add(1)
		return &app.Response{Status: 200, Header: http.Header{}}, nil
	})
	var sent atomic.Int64
	var callers sync.WaitGroup
	ended := make(chan struct{})
	for range 8 {
		callers.Go(func() {
			for {
				select {
				case <-ended:
					return
				default:
				}
				if _, err := c.Invoke(t.Context(), to, request(t, "POST", nil, 0)); err != nil {
					t.Error(err)
				}
				sent.Add(1)
			}
		})
	}
	require.Eventually(t, func() bool { return sent.Load() > 500 }, time.Minute, time.Millisecond)
	require.NoError(t, s.Shutdown(time.Minute))
	require.Zero(t, s.connections())
	before := sent.Load()
	require.Eventually(t, func() bool { return sent.Load() > before+100 }, time.Minute, time.Millisecond)
	close(ended)
	callers.Wait()
	require.Equal(t, sent.Load(), processed.Load())
}

func TestDirectShutdownCutsOffLongCalls(t *testing.T) {
	began := make(chan struct{})
	s, c, to := connect(t, "", func(ctx context.Context, _ *app.Request) (*app.Response, error) {
		close(began)
		<-ctx.Done()
		return nil, ctx.Err()
	})
	failed := make(chan error, 1)
	go func() {
		_, err := c.Invoke(t.Context(), to, request(t, "POST", nil, 0))
		failed <- err
	}()
	<-began
	require.ErrorContains(t, s.Shutdown(50*time.Millisecond), "1 calls")
	require.Equal(t, codes.Unavailable, status.Code(<-failed))
}

// Something between the sidecars lets only gRPC through.
func TestDirectConnectionsAreRefused(t *testing.T) {
	to := serve(t, func(s grpc.ServiceRegistrar) {
		Register(s, handler(func(context.Context, *app.Request) (*app.Response, error) {
			return &app.Response{Status: 200, Header: http.Header{}}, nil
		}), 100<<10, true)
	}, ServerOptions()...)
	c := client(t)
	for range 3 {
		_, err := c.Invoke(t.Context(), to, request(t, "POST", nil, 0))
		require.NoError(t, err)
	}
}

// withTrailer responds with a body, an announced field of the trailer and another one.
func withTrailer(context.Context, *app.Request) (*app.Response, error) {
	resp := &app.Response{Status: 200, Header: http.Header{}, Trailer: http.Header{"X-Sum": nil}}
	resp.Body = app.AtEnd(io.NopCloser(strings.NewReader("body")), func() {
		resp.Trailer["X-Sum"], resp.Trailer["X-More"] = []string{"1", "2"}, []string{"\xff"}
	})
	return resp, nil
}

func TestDirectTrailer(t *testing.T) {
	s, c, to := connect(t, "", withTrailer)
	for range 2 {
		resp, err := c.Invoke(t.Context(), to, request(t, "GET", nil, 0))
		require.NoError(t, err)
		require.Equal(t, http.Header{"X-Sum": nil}, resp.Trailer)
		require.Equal(t, "body", read(t, resp))
		require.Equal(t, http.Header{"X-Sum": {"1", "2"}, "X-More": {"\xff"}}, resp.Trailer)
	}
	require.Eventually(t, func() bool { return s.connections() == 1 }, time.Minute, time.Millisecond)
}
