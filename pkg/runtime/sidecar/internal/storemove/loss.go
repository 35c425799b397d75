package storemove

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/internal/observability/symptom"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
)

// The actor store has a copy of the statetransfer.Origin of the app's entries. A scheduler with another one lacks them.
// The copy is replaced only when the loss is resolved or accepted, so all replicas report it, also after a restart.

const (
	// AcceptSchedulerVariable has the ID of a scheduler that the user wants without the former one's entries, or acceptAny.
	AcceptSchedulerVariable = "DAPR_ACCEPT_SCHEDULER"
	// originPoll is how often a sidecar without a loss checks a scheduler to which it stays connected. So the copy
	// learns of an import, which must not excuse a later loss.
	originPoll = time.Hour
	// warnAfter is the number of failed checks in a row at which the sidecar warns.
	warnAfter = 10
	// splitMark ends the copy if the app may have entries in two schedulers. A return to the former one then resolves nothing.
	splitMark = " split"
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
	note, err := g.app.States.SchedulerNote(ctx)
	if err != nil {
		return err
	}
	times, isSplit := strings.CutSuffix(note, splitMark)
	former := parseOrigin(times)
	call := statetransfer.OriginCall{
		Owner: statetransfer.Owner{ScopedApp: schedulerext.ScopedApp{Namespace: g.app.Namespace, AppID: g.app.ID}, Scoped: g.app.Scope != nil},
		Used:  !former.Since.IsZero() || g.app.Scheduler.Used(),
	}
	current, err := schedulerext.Call[statetransfer.Origin](ctx, g.app.Scheduler.Retrying(), schedulerext.EntriesOrigin, call)
	if err != nil {
		return err
	}
	if current.Since.IsZero() {
		g.loss.Store(nil)
		return nil
	}
	id := strconv.FormatInt(current.Since.UnixMilli(), 36)
	accepted := g.o.AcceptScheduler == acceptAny || g.o.AcceptScheduler == id
	isOther := !former.Since.IsZero() && !current.Since.Equal(former.Since)
	restored := current.Imported.After(former.Since) && current.Imported.After(former.Imported)
	if lost := (isOther || isSplit) && !restored; lost && !accepted {
		g.reportLoss(id, current.Since, isOther)
		if !isSplit && g.app.Scheduler.Used() {
			return g.app.States.SetSchedulerNote(ctx, note+splitMark)
		}
		return nil
	}
	g.loss.Store(nil)
	if text := formatOrigin(current); text != note {
		return g.app.States.SetSchedulerNote(ctx, text)
	}
	return nil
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

// originLayout begins with a word, so that no driver takes the note for JSON.
const originLayout = "at:" + time.RFC3339Nano

func formatOrigin(o statetransfer.Origin) string {
	return o.Since.UTC().Format(originLayout) + " " + o.Imported.UTC().Format(originLayout)
}

// parseOrigin returns zero for a missing note. A pluggable store may respond to a missing key with some other value.
func parseOrigin(note string) (o statetransfer.Origin) {
	since, imported, _ := strings.Cut(note, " ")
	o.Since, _ = time.Parse(originLayout, since)
	o.Imported, _ = time.Parse(originLayout, imported)
	return o
}
