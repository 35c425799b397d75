package run

import (
	"cmp"
	"context"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/dashboard"
	"github.com/hyperdapr/dapr/pkg/cli/flags/sourceflags"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

const dashboardFlag = "dashboard"

// serveDashboard serves the dashboard until stop is called, if it is wanted, and gives its URL to the streams. env is
// the environment of the first app. The apps also run if the dashboard cannot.
func (opts *runOptions) serveDashboard(ctx context.Context, s *runner.Streams, env []string) (stop func()) {
	if !opts.dashboard {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var serving sync.WaitGroup
	warn := func(err error) {
		if err != nil {
			opts.Status.Warning("The apps run without the dashboard: %v", err)
		}
	}
	url, serve, err := opts.openDashboard(ctx, env)
	warn(err)
	if err == nil {
		s.Dashboard = url
		serving.Go(func() { warn(serve()) })
	}
	return func() {
		cancel()
		serving.Wait()
	}
}

func (opts *runOptions) openDashboard(ctx context.Context, env []string) (url string, serve func() error, err error) {
	src, err := sourceflags.Monitored(ctx, opts.Factory, cmp.Or(environ.Get(env, "NAMESPACE"), "default"), true)
	if err != nil {
		return "", nil, err
	}
	src.Token = environ.Get(env, "DAPR_API_TOKEN")
	// The default of "dapr dashboard", 8080, is also that of many apps, which have yet to open their ports.
	listener, err := freeport.Listen("127.0.0.1", 0, "--"+dashboardFlag)
	if err != nil {
		return "", nil, err
	}
	server := dashboard.New(src, dashboard.Options{})
	return "http://" + listener.Addr().String() + server.Path(), func() error { return server.Serve(ctx, listener) }, nil
}
