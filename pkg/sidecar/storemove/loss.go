package storemove

import (
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// AcceptSchedulerVariable has the ID of a scheduler that the user wants without the former one's entries, or acceptAny.
	AcceptSchedulerVariable = "DAPR_ACCEPT_SCHEDULER"
	// originPoll is how often a sidecar without a loss checks a scheduler to which it stays connected. So the copy
	// learns of an import, which must not excuse a later loss.
	originPoll = time.Hour
	// warnAfter is the number of failed checks in a row at which the sidecar warns.
	warnAfter = 10
)

// Losses returns a symptom if the scheduler lacks what the app has stored in a former one. It does not block.
func (g *Guard) Losses(context.Context) []symptom.Symptom {
	if loss := g.loss.Load(); loss != nil {
		return []symptom.Symptom{*loss}
	}
	return nil
}

// watchLoss keeps the result of Losses current until ctx ends. It does not make the client connect, which would start
// the local service.
func (g *Guard) watchLoss(ctx context.Context) {
	defer g.loss.Store(nil)
	delays := backoff.Doubling{First: 250 * time.Millisecond, Longest: time.Minute, Jitter: true}
	for failures := 0; ctx.Err() == nil; {
		var again <-chan time.Time
		if g.app.Scheduler.Conn() != nil {
			err := g.checkLoss(ctx)
			if err == nil || capability.Entries.Missing(err) {
				failures = 0
				delays.Reset()
				again = time.After(g.lossPoll())
			} else {
				failures++
				again = time.After(delays.Next())
			}
			if failures == warnAfter {
				g.o.Log.Warn("cannot check whether the scheduler has lost reminders or jobs; trying again", "error", err)
			}
		}
		select {
		case <-ctx.Done():
		case <-g.app.Scheduler.OriginStale():
		case <-again:
		}
	}
}

func (g *Guard) lossPoll() time.Duration {
	if g.loss.Load() != nil {
		return switchPoll
	}
	return originPoll
}

// checkLoss compares the scheduler's origin with the copy in the store.
func (g *Guard) checkLoss(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, bindTimeout)
	defer cancel()
	c, err := g.app.compareOrigins(ctx, stateapi.Origin{})
	if err != nil {
		return err
	}
	if c.current.Since.IsZero() {
		g.loss.Store(nil)
		return nil
	}
	if relation := c.relation(g.app.AcceptScheduler); relation.LacksEntries() {
		g.reportLoss(c.id(), c.current.Since, relation.IsAnother())
		if g.app.Scheduler.Used() {
			return g.app.rememberSplit(ctx, c)
		}
		return nil
	}
	g.loss.Store(nil)
	return g.app.remember(ctx, c)
}

// reportLoss logs each loss once. The text must fit into a symptom, which is cut at 500 characters.
func (g *Guard) reportLoss(id string, since time.Time, isOther bool) {
	cause := "the app has used another scheduler meanwhile, so reminders, jobs and delayed events from that time"
	if isOther {
		cause = "the scheduler has lost the app's data, or is another one, so reminders, jobs and delayed events from before " + since.Format(time.RFC3339)
	}
	flags := "--keep-existing [--admin-port PORT]"
	if g.o.InCluster {
		flags = "-k --keep-existing"
	}
	text := fmt.Sprintf("%s may be missing. Workflows restore their own timers. Restore the rest with \"dapr scheduler import %s\" or \"dapr state import\". "+
		"Without a backup, create them again, and start one sidecar with %s=%s", cause, flags, AcceptSchedulerVariable, id)
	old := g.loss.Swap(&symptom.Symptom{Subject: symptom.Subject{Kind: symptom.RemindersLost}, Error: text, Since: since})
	if old == nil || old.Error != text {
		g.o.Log.Warn(text)
	}
}
