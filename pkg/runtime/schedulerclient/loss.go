package schedulerclient

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// checkEvery is how often AfterLoss polls a scheduler to which it stays connected. So it learns of an import, and the
	// scheduler learns that the app must stay awake.
	checkEvery = time.Minute
	// warnAfter is the number of failures in a row at which AfterLoss warns.
	warnAfter = 8
)

// loss is the last loss of data that AfterLoss has seen.
type loss struct {
	created time.Time // of the new data
	restore func(context.Context) error
}

// AfterLoss calls begin once when the scheduler may lack the reminders of an actor type from before some time, and then
// its result until one sidecar of the app has succeeded with that. It checks whenever the client begins to receive the
// type from a scheduler, and then every minute. It returns when ctx ends. Call it once.
func (c *Client) AfterLoss(ctx context.Context, actorType string, begin func(before time.Time) (restore func(context.Context) error)) {
	var last loss
	var again <-chan time.Time
	delays := backoff.Doubling{First: 500 * time.Millisecond, Longest: 30 * time.Second, Jitter: true}
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-c.opened:
			delays.Reset()
		case <-again:
		}
		if !c.receives(actorType) {
			continue
		}
		err := c.restoreIfLost(ctx, &last, begin)
		if err == nil {
			failures, again = 0, time.After(checkEvery)
			delays.Reset()
			continue
		}
		failures, again = failures+1, time.After(delays.Next())
		if failures == warnAfter {
			c.o.Log.Warn("workflows may lack their timers, if the scheduler has lost data; the sidecar keeps trying to restore them", "error", err)
		}
	}
}

func (c *Client) restoreIfLost(ctx context.Context, last *loss, begin func(time.Time) func(context.Context) error) error {
	s, err := c.currentScope()
	if err != nil {
		return err
	}
	h, err := c.pick()
	if err != nil {
		return err
	}
	app := schedulerapi.ScopedApp{Namespace: c.o.Namespace, AppID: c.o.AppID, Scope: string(s)}
	state, err := schedulerapi.CheckRecovery(ctx, h.conn, app)
	if capability.Recovery.Missing(err) || status.Code(err) == codes.InvalidArgument {
		return nil
	}
	before := state.Created
	if s != "" { // its earlier reminders were stored without the scope
		before = time.Now()
	}
	// In self-hosted mode, the first call creates the data. What has begun since the client's start has waited for that.
	if reached := c.reached.Load(); before.After(c.started) && (reached == nil || state.Created.Before(*reached)) {
		before = c.started
	}
	if err != nil || state.Recovered || before.IsZero() {
		return err
	}
	if last.restore == nil || !last.created.Equal(state.Created) {
		*last = loss{state.Created, begin(before)}
	}
	restoring, done := context.WithCancel(ctx)
	defer done()
	go func() {
		for backoff.Sleep(restoring, checkEvery) {
			_, _ = schedulerapi.CheckRecovery(restoring, h.conn, app) // the request itself keeps the app awake
		}
	}()
	if err := last.restore(ctx); err != nil {
		return err
	}
	return schedulerapi.FinishRecovery(ctx, h.conn, app, state.Created)
}
