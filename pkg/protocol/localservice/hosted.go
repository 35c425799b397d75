package localservice

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// The gRPC services that the local service hosts. They have no ports of their own: a request for "/NAME" with
// the secret starts the gRPC service if necessary, and turns the connection into one to it.
const (
	Placement = "placement"
	// Scheduler also has schedulerapi.Admin.
	Scheduler = "scheduler"
)

// connectTimeout leaves enough time to start the service.
const connectTimeout = 40 * time.Second

// Dial returns a connection to Placement or Scheduler of the service in the directory. It does not wait. Whenever
// the connection is needed and the service does not run, or is too old, it calls start.
func Dial(dir, name string, start func(context.Context) error) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+name,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(schedulerapi.StreamWindow), grpc.WithStaticConnWindowSize(schedulerapi.ConnWindow),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: 2 * time.Second},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			s, ok := hosting(dir, name)
			if !ok {
				if err := start(ctx); err != nil {
					return nil, err
				}
				if s, ok = hosting(dir, name); !ok {
					return nil, fmt.Errorf("the local service has no %s: see %s", name, Log(dir))
				}
			}
			return s.Connect(ctx, name)
		}),
	)
}

// hosting returns the service if it runs and hosts the gRPC service.
func hosting(dir, name string) (Service, bool) {
	s, err := Read(dir)
	return s, err == nil && slices.Contains(s.Hosts, name) && Running(dir)
}

// Connect opens a connection to Placement or Scheduler. The service keeps running while it is open.
func (s Service) Connect(ctx context.Context, name string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.API)
	if err != nil {
		return nil, err
	}
	conn = socket.Conn(conn)
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // the handshake then fails
	reader := bufio.NewReader(conn)
	err = s.handshake(conn, reader, name)
	if !stop() {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return bufferedConn{conn, reader}, nil
}

func (s Service) handshake(conn net.Conn, reader *bufio.Reader, name string) error {
	_, err := fmt.Fprintf(conn, "GET /%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nConnection: Upgrade\r\nUpgrade: grpc\r\n\r\n", name, s.API, s.Secret)
	if err != nil {
		return err
	}
	res, err := http.ReadResponse(reader, nil)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusSwitchingProtocols {
		return nil
	}
	text, err := io.ReadAll(io.LimitReader(res.Body, maxResponse))
	return errors.Join(errors.New(strings.TrimSpace(string(text))), err)
}

// bufferedConn is a connection whose first bytes may be in a buffer.
type bufferedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }
