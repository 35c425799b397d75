package local

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/network/sameuser"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

var errNoHosting = errors.New("is of a version without actors and jobs: run \"dapr init\" to update it")

// hosts reports whether the service is of a version with placement and the scheduler.
func hosts(s localservice.Service) bool { return slices.Contains(s.Hosts, localservice.Scheduler) }

// startHosting starts the local service for a client of placement or the scheduler, unless it runs. It replaces a
// running one that has neither. The apps of that one connect again, as after a crash.
func startHosting(ctx context.Context, l layout.Layout, program string, env []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // the client's connection keeps the service running
	s, _, err := startOrReplace(ctx, l, program, env, func(s localservice.Service) bool { return !hosts(s) })
	if err == nil && !hosts(s) {
		return fmt.Errorf("%s %w", program, errNoHosting)
	}
	return err
}

// OfferHosting lets a sidecar use placement and the scheduler of the local service. Until stop is called, it starts
// the service whenever the sidecar asks for that. The sidecar needs the returned environment variables.
func (u *Use) OfferHosting(ctx context.Context) (sidecarEnv []string, stop func(), err error) {
	var last error
	address, stop, err := u.serveStarts(ctx, func(ctx context.Context) error {
		if !errors.Is(last, errNoHosting) { // each further attempt would end the broker again
			last = startHosting(ctx, u.Layout, u.Program, u.Env)
		}
		return last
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
