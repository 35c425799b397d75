package dashboard

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testworld"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// startKept starts a sidecar without an app for each app that has run and does not run: only a sidecar can read
// an app's state, events and workflows. stop ends them.
func (opts *options) startKept(ctx context.Context, src source.Source) (stop func(), err error) {
	ids, err := logs.AppsWithLogs(src.LogLayout())
	if err != nil {
		return nil, err
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("no app has run in %s; give the directory that contains .dapr with --runtime-path", src.Layout.Root)
	}
	running, err := src.AppIDs(ctx)
	if err != nil {
		return nil, err
	}
	release, err := testworld.Reopen(src.Layout)
	if err != nil {
		return nil, err
	}
	o, err := opts.keptRun(ctx, src)
	if err != nil {
		release()
		return nil, err
	}
	var wg sync.WaitGroup
	var ends []chan os.Signal
	for _, id := range slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(running, id) }) {
		o, end := o, make(chan os.Signal, 1)
		o.AppID, ends = id, append(ends, end)
		o.Env = append(slices.Clone(o.Env), testapi.KeptAppEnv+"="+testapi.KeptAppFile(src.Layout.Root, id))
		wg.Go(func() {
			if _, err := runner.Run(context.WithoutCancel(ctx), o, runner.Streams{Out: io.Discard, Err: io.Discard, Signals: end, Report: silence{}}); err != nil {
				opts.Status.Warning("The data of %s cannot be read: %s", id, err)
			}
		})
	}
	return func() {
		for _, end := range ends {
			end <- os.Interrupt
		}
		wg.Wait()
		release()
		_ = os.RemoveAll(o.LogRoot) // the system empties its temporary directory
	}, nil
}

// keptRun returns the options that all these sidecars share.
func (opts *options) keptRun(ctx context.Context, src source.Source) (o runner.RunOptions, err error) {
	executable, err := opts.Executable()
	if err != nil {
		return o, err
	}
	programs, err := opts.Programs()
	if err != nil {
		return o, err
	}
	o = runner.RunOptions{
		Layout: src.Layout, Watchdog: []string{executable, cmdutil.WatchdogCommand}, AppProtocol: "http", LogLevel: "info",
		Env: append(slices.Clone(src.Env), "NAMESPACE="+src.Namespace),
	}
	if o.Daprd, err = install.FindDaprd(ctx, src.Layout, programs); err != nil {
		return o, err
	}
	o.LogRoot, err = os.MkdirTemp("", "dapr-dashboard-") // new logs would hide those of the kept run
	return o, err
}

// silence is a runner.Reporter that prints nothing.
type silence struct{}

func (silence) Info(string, ...any)    {}
func (silence) Success(string, ...any) {}
func (silence) Warning(string, ...any) {}
func (silence) Failure(string, ...any) {}
