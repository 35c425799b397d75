package traces

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
)

const (
	// maxReceiving is the number of requests with spans that the role reads at a time, which bounds its memory.
	maxReceiving = 4
	// receiveWait is how long a further request waits before it is refused.
	receiveWait = 5 * time.Second
)

// Main runs the role "traces", which is the trace store of a project in a cluster. It has already printed the error that
// it returns.
func Main(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
	options := service.Options{
		Name: "traces", About: `traces keeps the traces of a project in a cluster. "dapr deploy" starts it.`,
		Args: args, Env: env, Stdout: stdout, Stderr: stderr,
	}
	return service.Run(ctx, options, func(fs *pflag.FlagSet) service.Body {
		dir := fs.String("data-dir", "", "directory for the spans")
		address := fs.String("listen-address", "", "address of --port (default: all addresses)")
		port := service.Port(fs, "port", 9411, "port that receives spans over HTTP, and returns none")
		readPort := service.Port(fs, "read-port", 9412, "port on 127.0.0.1 that returns the traces")
		return func(ctx context.Context, p *service.Process) (err error) {
			if *dir == "" {
				return service.Usagef("--data-dir is missing: give a directory for the spans")
			}
			writers, err := freeport.Listen(*address, *port, "--port")
			if err != nil {
				return err
			}
			defer writers.Close()
			readers, err := freeport.Listen("127.0.0.1", *readPort, "--read-port")
			if err != nil {
				return err
			}
			defer readers.Close()
			store, err := Open(*dir)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, store.Close()) }()

			servers, ctx := errgroup.WithContext(ctx)
			servers.Go(func() error { return service.ServeHTTP(ctx, writers, fewAtATime(store.receiver(nil))) })
			servers.Go(func() error { return service.ServeHTTP(ctx, readers, store.API()) })
			p.Log.Info("the trace store is ready", "spans", writers.Addr().String(), "read", readers.Addr().String())
			p.Ready()
			return servers.Wait()
		}
	})
}

// fewAtATime lets maxReceiving requests in, each with receiveTimeout to send its body.
func fewAtATime(next http.Handler) http.Handler {
	slots := make(chan struct{}, maxReceiving)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(receiveTimeout)) // It fails only on a closed connection.
			next.ServeHTTP(w, r)
		case <-time.After(receiveWait):
			http.Error(w, "the trace store gets more spans than it can keep: lower the sampling rate", http.StatusServiceUnavailable)
		}
	})
}
