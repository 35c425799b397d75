package direct

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/network/idleconn"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/replicas"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
)

const limit = 100 << 10

func serveGRPC(t *testing.T, o ...grpc.ServerOption) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer(o...)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return l.Addr().String()
}

func serve(t *testing.T, h Handler) (s *Server, address string) {
	t.Helper()
	s = NewServer(h, Options{Secret: "secret", MaxMessage: limit})
	t.Cleanup(func() { require.NoError(t, s.Shutdown(time.Minute)) })
	return s, serveGRPC(t, grpc.Creds(s.Credentials(nil)))
}

func (s *Server) connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// frame returns a frame that claims a length of n bytes.
func frame(k kind, n int, data string) string {
	head := make([]byte, frameHead)
	putHead(head, k, n)
	return string(head) + data
}

func whole(k kind, data string) string { return frame(k, len(data), data) }

func requestFrame(readsTrailer bool) string {
	return whole(kindRequest, string(*wire.Request(0, &app.Request{Verb: "POST", Path: "m", Data: []byte("data")}, readsTrailer)))
}

// streamed responses with a streamed body and a trailer.
func streamed(context.Context, *app.Request) (*app.Response, error) {
	return &app.Response{Status: 200, Body: io.NopCloser(strings.NewReader("body")), Trailer: http.Header{"X-Sum": {"1"}}}, nil
}

func TestStrangers(t *testing.T) {
	s, address := serve(t, func(context.Context, *app.Request) (*app.Response, error) {
		return nil, errors.New("the stranger came in")
	})
	for name, sent := range map[string]string{
		"nothing":          "",
		"half the preface": preface[:3],
		"HTTP/1.1":         "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"no secret":        preface + frame(kindHello, 0, "") + frame(kindRequest, 0, ""),
		"a wrong secret":   preface + frame(kindHello, 5, "wrong") + frame(kindRequest, 0, ""),
		"a huge secret":    preface + frame(kindHello, 1<<30, "secret"),
		"no hello":         preface + frame(kindRequest, 6, "secret"),
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := net.Dial("tcp", address)
			require.NoError(t, err)
			defer conn.Close()
			_, err = io.WriteString(conn, sent)
			require.NoError(t, err)
			_ = conn.(*net.TCPConn).CloseWrite() // fails if the server has closed the connection already
			got, _ := io.ReadAll(conn)           // the server may reset the connection
			require.NotContains(t, string(got), "stranger")
		})
	}
	require.Eventually(t, func() bool { return s.connections() == 0 }, time.Minute, time.Millisecond)

	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, preface+frame(kindHello, 6, "secret")+frame(kindRequest, 1<<30, ""))
	require.NoError(t, err)
	got, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Contains(t, string(got), "the message is too large")
}

// Something between the sidecars lets only gRPC through.
func TestClientPausesAfterARefusal(t *testing.T) {
	c := NewClient(replicas.New(serveGRPC(t), net.DefaultResolver.LookupHost), serveGRPC(t), "", insecure.NewCredentials(), limit)
	defer c.Close()
	c.Enable()
	for range 3 {
		_, sent, err := c.Call(t.Context(), &app.Request{})
		require.NoError(t, err)
		require.False(t, sent)
	}
	require.Equal(t, idleconn.Supported, c.since.After(time.Now()), "the next calls do not try it")
	require.LessOrEqual(t, time.Until(c.since), minBackoff)
}

// lateGreeting is a handshake after which the greeting arrives just as the time for dialing ends.
type lateGreeting struct {
	credentials.TransportCredentials
	expire func()
}

func (g lateGreeting) ClientHandshake(_ context.Context, _ string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return expiring{raw, g.expire}, nil, nil
}

type expiring struct {
	net.Conn
	expire func()
}

func (c expiring) Read(p []byte) (int, error) {
	defer c.expire()
	return c.Conn.Read(p)
}

func TestDialReturnsNoConnectionThatItsTimeoutCloses(t *testing.T) {
	_, address := serve(t, streamed)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := NewClient(replicas.New(address, net.DefaultResolver.LookupHost), address, "secret", lateGreeting{expire: cancel}, limit).dial(ctx, &replica{address: address})
	require.Error(t, err)
}

// script is a connection from which a fixed text is read.
type script struct {
	net.Conn
	in  io.Reader
	out bytes.Buffer
}

func (s *script) Read(p []byte) (int, error)    { return s.in.Read(p) }
func (s *script) Write(p []byte) (int, error)   { return s.out.Write(p) }
func (*script) Close() error                    { return nil }
func (*script) SetDeadline(time.Time) error     { return nil }
func (*script) SetReadDeadline(time.Time) error { return nil }

// responds returns the kinds of the frames with which a server responds to what follows the preface.
func responds(t *testing.T, sent string) (kinds []kind) {
	t.Helper()
	conn := &script{in: strings.NewReader(sent)}
	s := NewServer(streamed, Options{Secret: "secret", MaxMessage: limit})
	(&directPeer{Conn: conn, server: s, in: bufio.NewReader(conn), ctx: t.Context()}).serve()
	for in := bufio.NewReader(&conn.out); ; {
		k, _, err := readFrame(in, limit)
		if errors.Is(err, io.EOF) {
			return kinds
		}
		require.NoError(t, err)
		kinds = append(kinds, k)
	}
}

// A client that does not ask for the trailer would take its frame for an error.
func TestTrailerOnlyOnRequest(t *testing.T) {
	hello := whole(kindHello, "secret")
	require.Equal(t, []kind{kindHello, kindBeginning, kindChunk, kindEnd}, responds(t, hello+requestFrame(false)))
	require.Equal(t, []kind{kindHello, kindBeginning, kindChunk, kindTrailer, kindEnd}, responds(t, hello+requestFrame(true)))
}

// Whatever a client sends, the server ends, and writes only whole frames. Without the secret, it writes nothing.
func FuzzServer(f *testing.F) {
	hello := whole(kindHello, "secret")
	for _, seed := range []string{
		hello + requestFrame(true) + requestFrame(false), hello + whole(kindRequest, "\xff"), hello + frame(kindRequest, 1<<30, ""),
		hello + frame(kindRequest, limit, "short"), hello + whole(kindEnd, ""), whole(kindHello, "wrong") + requestFrame(true), requestFrame(true),
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, sent string) {
		require.Equal(t, strings.HasPrefix(sent, hello), len(responds(t, sent)) > 0)
	})
}

// Whatever a server responds, the call ends with a response or a gRPC status, and a body ends.
func FuzzClient(f *testing.F) {
	head := string(*wire.Response(0, &app.Response{Status: 200, Header: http.Header{"X": {"1"}}}, []byte("data")))
	begun := whole(kindBeginning, head) + whole(kindChunk, "more")
	for _, seed := range []string{
		whole(kindResponse, head), whole(kindFailure, "\x08\x05"), whole(kindFailure, ""), frame(kindResponse, 1<<30, ""), whole(kindHello, ""),
		begun + whole(kindTrailer, string(wire.AppendTrailer(nil, http.Header{"X": {"1"}}))) + whole(kindEnd, ""),
		begun + whole(kindFailure, "\x08\x05"), begun + whole(kindFailure, ""), begun + whole(kindResponse, head) + whole(kindEnd, ""),
		begun + frame(kindChunk, 1<<30, "short"),
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, response string) {
		conn := &script{in: strings.NewReader(response)}
		c := &directConn{Conn: conn, in: bufio.NewReader(conn), replica: new(replica)}
		defer c.replica.idle.Close()
		k, message, err := c.exchange(t.Context(), func(out io.Writer) error { return writeRequest(out, &app.Request{}) }, limit)
		if err != nil {
			return
		}
		resp, err := c.parse(k, message)
		if err != nil {
			_, isStatus := status.FromError(err)
			require.True(t, isStatus, err)
			return
		}
		require.NotNil(t, resp)
		if body, ok := resp.Body.(*directBody); ok {
			data, err := io.ReadAll(body)
			require.Less(t, len(data), len(response))
			if err == nil {
				require.Contains(t, response, string([]byte{byte(kindEnd)}), "only this frame ends a body")
			}
			require.NoError(t, body.Close())
		}
	})
}
