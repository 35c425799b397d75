package service

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"time"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// grace is how long running calls may continue after the context ends. It is
// shorter than the 30 seconds that Kubernetes gives a pod to stop.
const grace = 10 * time.Second

// ServeGRPC serves until the context ends. Running calls then have ten seconds to
// finish. Handlers of endless streams should also watch the context.
func ServeGRPC(ctx context.Context, l net.Listener, s *grpc.Server) error {
	served := make(chan error, 1)
	go func() { served <- s.Serve(deadpeer.Listener(l)) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	hard := time.AfterFunc(grace, s.Stop)
	defer hard.Stop()
	s.GracefulStop()
	if err := <-served; !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// ServeHTTP serves plain HTTP until the context ends. Running requests then have
// ten seconds to finish.
func ServeHTTP(ctx context.Context, l net.Listener, h http.Handler) error {
	s := newServer(h)
	return serveHTTP(ctx, s, func() error { return s.Serve(deadpeer.Listener(l)) })
}

// ServeHTTPS is ServeHTTP over TLS.
func ServeHTTPS(ctx context.Context, l net.Listener, h http.Handler, config *tls.Config) error {
	s := newServer(h)
	s.TLSConfig = config
	return serveHTTP(ctx, s, func() error { return s.ServeTLS(deadpeer.Listener(l), "", "") })
}

func newServer(h http.Handler) *http.Server {
	return &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute}
}

func serveHTTP(ctx context.Context, s *http.Server, serve func() error) error {
	served := make(chan error, 1)
	go func() { served <- serve() }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
	defer cancel()
	err := s.Shutdown(drain)
	if errors.Is(err, context.DeadlineExceeded) {
		err = s.Close()
	}
	if e := <-served; !errors.Is(e, http.ErrServerClosed) {
		err = errors.Join(err, e)
	}
	return err
}
