package schedulerclient

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
)

// restoreAttempts is how often AfterLoss tries for each connection to the scheduler.
const restoreAttempts = 8

// loss is the last loss of data that AfterLoss has seen.
type loss struct {
	created time.Time // of the new data
	restore func(context.Context) error
}

// AfterLoss calls begin once when the scheduler may lack the reminders of an actor type from before some time, and then
// its result until one sidecar of the app has succeeded with that. It looks whenever the client begins to receive the
// type from a scheduler, and returns when ctx ends. Call it once.
func (c *Client) AfterLoss(ctx context.Context, actorType string, begin func(before time.Time) (restore func(context.Context) error)) {
	var last loss
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.opened:
		}
		pauses := backoff.Doubling{First: 500 * time.Millisecond, Longest: 30 * time.Second, Jitter: true}
		for attempt := 1; c.receives(actorType); attempt++ {
			err := c.restoreIfLost(ctx, &last, begin)
			if err != nil && attempt == restoreAttempts {
				c.o.Log.Warn(`workflows may lack their timers, if the scheduler has lost data: run "dapr workflow recover --all"`, "error", err)
			}
			if err == nil || attempt == restoreAttempts || pauses.Wait(ctx) != nil {
				break
			}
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
	app := schedulerext.ScopedApp{Namespace: c.o.Namespace, AppID: c.o.AppID, Scope: string(s)}
	state, err := schedulerext.CheckRecovery(ctx, h.conn, app)
	if capability.Recovery.Missing(err) || status.Code(err) == codes.InvalidArgument {
		return nil
	}
	before := state.Created
	if s != "" { // its earlier reminders were stored without the scope
		before = time.Now()
	}
	// On one machine, the first call creates the data. What has begun since the client's start has waited for that.
	if reached := c.reached.Load(); before.After(c.started) && (reached == nil || state.Created.Before(*reached)) {
		before = c.started
	}
	if err != nil || state.Recovered || before.IsZero() {
		return err
	}
	if last.restore == nil || !last.created.Equal(state.Created) {
		*last = loss{state.Created, begin(before)}
	}
	if err := last.restore(ctx); err != nil {
		return err
	}
	return schedulerext.FinishRecovery(ctx, h.conn, app, state.Created)
}
