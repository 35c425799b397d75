package local

import (
	"context"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/network/sameuser"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

// startHosting starts the local service for a client of placement or the scheduler, unless it runs.
func startHosting(ctx context.Context, l layout.Layout, program string, env []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // the client's connection keeps the service running
	_, _, err := startLocal(ctx, l, program, env)
	return err
}

// OfferHosting lets a sidecar use placement and the scheduler of the local service. Until stop is called, it starts
// the service whenever the sidecar asks for that. The sidecar needs the returned environment variables.
func (u *Use) OfferHosting(ctx context.Context) (sidecarEnv []string, stop func(), err error) {
	address, stop, err := u.serveStarts(ctx, func(ctx context.Context) error {
		return startHosting(ctx, u.Layout, u.Program, u.Env)
	})
	return []string{localservice.FolderEnv + "=" + u.Layout.LocalService(), localservice.StarterEnv + "=" + address}, stop, err
}

// serveStarts calls start for each localservice.AskToStart of the same user at address, one at a time, until stop is called.
func (u *Use) serveStarts(ctx context.Context, start func(context.Context) error) (address string, stop func(), err error) {
	l, err := freeport.Listen("127.0.0.1", 0, "")
	if err != nil {
		return "", nil, err
	}
	if err := sameuser.Check(l); err != nil {
		u.Warn("The sidecar cannot start placement, the scheduler or the broker when it needs them: " + err.Error())
	}
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() { localservice.ServeStarts(sameuser.Listener(l), func() error { return start(ctx) }) })
	return l.Addr().String(), func() {
		cancel()
		_ = l.Close() // it has nothing to flush
		serving.Wait()
	}, nil
}
