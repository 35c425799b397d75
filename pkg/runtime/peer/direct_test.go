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
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/system/idleconn"
)

// direct returns a server that accepts direct connections, and a client that knows it.
func direct(t *testing.T, secret string, h handler) (*DirectServer, *Client, Target) {
	t.Helper()
	if !idleconn.Supported {
		t.Skip("this system has no direct connections")
	}
	var learning atomic.Bool
	learning.Store(true)
	s := NewDirectServer(handler(func(ctx context.Context, r *app.Request) (*app.Response, error) {
		if learning.Load() {
			return &app.Response{Status: 200, Header: http.Header{}}, nil
		}
		return h(ctx, r)
	}), DirectOptions{Secret: secret, MaxMessage: 100 << 10})
	to := serve(t, func(r grpc.ServiceRegistrar) { Register(r, s.handler, 100<<10, true) }, append(ServerOptions(), grpc.Creds(s.Credentials(nil)))...)
	to.Secret = secret
	t.Cleanup(func() { require.NoError(t, s.Shutdown(10*time.Second)) })
	c := client(t)
	_, err := c.Invoke(t.Context(), to, request(t, "GET", nil, 0))
	require.NoError(t, err)
	require.Zero(t, s.connections())
	learning.Store(false)
	return s, c, to
}

func (s *DirectServer) connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

func TestDirectCalls(t *testing.T) {
	large := strings.Repeat("0123456789abcdef", 5000)
	s, c, to := direct(t, "secret", func(_ context.Context, r *app.Request) (*app.Response, error) {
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
			time.Sleep(3 * quickCall)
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
	require.Equal(t, 1, s.connections(), "the calls share a connection")

	resp, err := c.Invoke(t.Context(), to, request(t, "PATCH", strings.NewReader("a "), 2))
	require.NoError(t, err)
	data, err := io.ReadAll(resp.Reader())
	require.Equal(t, "a half", string(data))
	require.ErrorContains(t, err, "unexpected EOF")
	require.NoError(t, resp.Close())

	_, err = c.Invoke(t.Context(), to, request(t, "POST", strings.NewReader(large), int64(len(large))))
	require.NoError(t, err, "a streamed request uses gRPC")
	require.Eventually(t, func() bool { return s.connections() == 0 }, 10*time.Second, time.Millisecond)
}

// The app has answered, so the code must not be one after which the caller sends the request again.
func TestDirectResponseIsTooLarge(t *testing.T) {
	_, c, to := direct(t, "", func(context.Context, *app.Request) (*app.Response, error) {
		return &app.Response{Status: 200, Header: http.Header{}, Data: make([]byte, defaultMaxBodySize+headerRoom)}, nil
	})
	_, err := c.Invoke(t.Context(), to, request(t, "POST", nil, 0))
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "the message is too large")
}

// The called app learns that the caller has left, before and after the response has begun.
func TestDirectCallerLeaves(t *testing.T) {
	left := make(chan struct{})
	_, c, to := direct(t, "", func(ctx context.Context, r *app.Request) (*app.Response, error) {
		context.AfterFunc(ctx, func() { left <- struct{}{} })
		if r.Verb == "GET" {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		body, _ := io.Pipe()
		context.AfterFunc(ctx, func() { body.Close() })
		return &app.Response{Status: 200, Header: http.Header{}, Body: body}, nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // the call must arrive first, also on a busy machine
	defer cancel()
	_, err := c.Invoke(ctx, to, request(t, "GET", nil, 0))
	require.Equal(t, codes.DeadlineExceeded, status.Code(err))
	<-left

	resp, err := c.Invoke(t.Context(), to, request(t, "POST", nil, 0))
	require.NoError(t, err)
	closeWhileReading(t, resp)
	<-left
}

// While the server ends, each request is processed once: here or, over gRPC, by its successor.
func TestDirectServerEnds(t *testing.T) {
	var processed atomic.Int64
	s, c, to := direct(t, "", func(context.Context, *app.Request) (*app.Response, error) {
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
	require.Eventually(t, func() bool { return sent.Load() > 500 }, 10*time.Second, time.Millisecond)
	require.NoError(t, s.Shutdown(10*time.Second))
	require.Zero(t, s.connections())
	before := sent.Load()
	require.Eventually(t, func() bool { return sent.Load() > before+100 }, 10*time.Second, time.Millisecond)
	close(ended)
	callers.Wait()
	require.Equal(t, sent.Load(), processed.Load())
}

func TestDirectShutdownCutsOffLongCalls(t *testing.T) {
	began := make(chan struct{})
	s, c, to := direct(t, "", func(ctx context.Context, _ *app.Request) (*app.Response, error) {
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
	require.ErrorContains(t, s.Shutdown(5*quickCall), "1 calls")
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
	shared, err := c.pool.get(to)
	require.NoError(t, err)
	defer shared.release()
	require.Equal(t, idleconn.Supported, shared.direct.since.After(time.Now()), "the next calls do not try it")
	require.LessOrEqual(t, shared.direct.pause, leastPause)
}

func TestDirectStrangers(t *testing.T) {
	s, _, to := direct(t, "secret", func(context.Context, *app.Request) (*app.Response, error) {
		return nil, errors.New("the stranger came in")
	})
	frame := func(k kind, n int, data string) string {
		head := make([]byte, frameHead)
		putHead(head, k, n)
		return string(head) + data
	}
	for name, sent := range map[string]string{
		"nothing":          "",
		"half the preface": directPreface[:3],
		"HTTP/1.1":         "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"no secret":        directPreface + frame(kindHello, 0, "") + frame(kindRequest, 0, ""),
		"a wrong secret":   directPreface + frame(kindHello, 5, "wrong") + frame(kindRequest, 0, ""),
		"a huge secret":    directPreface + frame(kindHello, 1<<31, "secret"),
		"no hello":         directPreface + frame(kindRequest, 6, "secret"),
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := net.Dial("tcp", to.Address)
			require.NoError(t, err)
			defer conn.Close()
			_, err = io.WriteString(conn, sent)
			require.NoError(t, err)
			_ = conn.(*net.TCPConn).CloseWrite() // fails if the server has closed the connection already
			got, _ := io.ReadAll(conn)           // the server may reset the connection
			require.NotContains(t, string(got), "stranger")
		})
	}
	require.Eventually(t, func() bool { return s.connections() == 0 }, 10*time.Second, time.Millisecond)

	conn, err := net.Dial("tcp", to.Address)
	require.NoError(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, directPreface+frame(kindHello, 6, "secret")+frame(kindRequest, 1<<30, ""))
	require.NoError(t, err)
	got, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Contains(t, string(got), "the message is too large")
}
