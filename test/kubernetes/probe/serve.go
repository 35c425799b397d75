package main

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// lastRequests is how long a stopping server waits for requests on its open connections.
const lastRequests = 3 * time.Second

// serve serves HTTP until the context ends. It then refuses new connections, and closes each open one after its next
// response. Shutdown alone would close an idle connection while a request is on its way, which nobody may repeat.
func serve(ctx context.Context, address string, handler http.Handler) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	var open atomic.Int64
	server := &http.Server{
		ReadHeaderTimeout: callTimeout,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if ctx.Err() != nil {
				w.Header().Set("Connection", "close")
			}
			handler.ServeHTTP(w, r)
		}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				open.Add(1)
			case http.StateClosed:
				open.Add(-1)
			}
		},
	}
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	if err := server.Serve(listener); ctx.Err() == nil {
		return err
	}
	for end := time.Now().Add(lastRequests); open.Load() > 0 && time.Now().Before(end); {
		time.Sleep(pause)
	}
	return server.Shutdown(context.WithoutCancel(ctx))
}
