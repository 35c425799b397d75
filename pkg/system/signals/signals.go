// Package signals converts signals of the operating system to contexts and channels.
package signals

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// ErrForced is the cause of Forced after a second signal.
var ErrForced = errors.New("a second signal ended the program immediately")

// Signals holds the signals that a long-running program handles.
type Signals struct {
	// Stop is cancelled by the first SIGINT or SIGTERM: stop gracefully.
	Stop context.Context //nolint:containedctx // represents a signal
	// Forced is cancelled by the second signal: stop immediately.
	Forced context.Context //nolint:containedctx // represents a signal
	// Reload receives a value after SIGHUP. Windows has no SIGHUP.
	Reload <-chan struct{}
}

// Notify handles signals until stop is called. Both contexts also end with ctx.
//
// The program also goes on if nobody reads its log any more.
func Notify(ctx context.Context) (s Signals, stop func()) {
	stopCtx, cancelStop := context.WithCancel(ctx)
	forcedCtx, cancelForced := context.WithCancelCause(ctx)
	reload := make(chan struct{}, 1)

	in := make(chan os.Signal, 4)
	signal.Notify(in, append([]os.Signal{os.Interrupt, syscall.SIGTERM}, reloadSignals...)...)
	stopSurviving := SurviveClosedPipe()
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-done:
				return
			case sig := <-in:
				switch {
				case slices.Contains(reloadSignals, sig):
					goroutine.Wake(reload)
				case stopCtx.Err() == nil:
					cancelStop()
				default:
					cancelForced(ErrForced)
				}
			}
		}
	}()
	return Signals{Stop: stopCtx, Forced: forcedCtx, Reload: reload}, func() {
		signal.Stop(in)
		stopSurviving()
		close(done)
		cancelStop()
		cancelForced(nil)
	}
}

// SurviveClosedPipe makes a write of the standard output to a closed pipe fail, until stop is called. By default, Go
// ends the program.
func SurviveClosedPipe() (stop func()) {
	// Nobody reads this channel. Unlike signal.Ignore, it has no effect on child processes.
	closedPipe := make(chan os.Signal, 1)
	signal.Notify(closedPipe, syscall.SIGPIPE)
	return func() { signal.Stop(closedPipe) }
}
