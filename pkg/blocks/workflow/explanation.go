package workflow

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/unmatched"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// ownerTimeout limits the wait for the owner of an instance, and that for the scheduler. An explanation is needed most
// when they do not respond.
const ownerTimeout = 10 * time.Second

func (b *Block) serveExplanation(w http.ResponseWriter, r *http.Request) error {
	ctx, id := r.Context(), idOf(r)
	var summary record.Summary
	var instance *record.Instance
	var undecryptable bool
	facts := explain.Facts{AppID: b.o.AppID, ID: id, Now: b.o.Clock.Now(), OnlyAwaited: httpapi.Query(r, "awaited") == "true"}
	facts.OmitsWaits = b.pool.HasSDK(func(sdk workersdk.SDK) bool { return sdk.OmitsWaits })
	facts.AwaitsAnyTask = b.pool.HasSDK(func(sdk workersdk.SDK) bool { return sdk.AwaitsAnyTask })
	facts.TimeLimit = func(activity string) time.Duration { return b.timeLimit(activity).Duration }
	err := b.on(ctx, id, "", storeOnly, func(ctx context.Context) (err error) {
		if summary, err = b.records.Get(ctx, id); errors.Is(err, record.ErrNotFound) {
			return errNotFound(id)
		} else if err != nil {
			return err
		}
		instance, err = b.records.Load(ctx, id)
		if damage, ok := errors.AsType[*record.DamagedError](err); ok {
			facts.Damage, undecryptable = damage, damage.Undecryptable()
			return nil
		} else if err != nil {
			return err
		}
		facts.History, facts.Inbox, facts.FromDapr = instance.History, instance.Inbox, summary.FromDapr
		facts.Attempts = b.attemptsOf(instance)
		facts.HeldBack = engine.HeldBack(facts.History, facts.Inbox)
		facts.Unread = instance.Unread()
		if err := b.engine.Verify(instance, nil); err != nil {
			facts.Troubles = append(facts.Troubles, explain.Trouble{Error: err.Error()})
		}
		return nil
	})
	if err != nil {
		return err
	}
	if facts.Damage == nil {
		b.askOwner(ctx, &facts, summary.End != nil)
	}
	if summary.End == nil {
		b.addCrashes(&facts)
	}
	if facts.Damage == nil && summary.End == nil && b.o.Scheduler != nil {
		b.askScheduler(ctx, &facts)
	}
	facts.HeldWorker, facts.HeldRemedy = b.heldWorker()
	if facts.NoWorker && len(facts.History) == 0 {
		facts.SpellingHint = b.spellingHint(ctx, summary.Name)
	}
	e := workflowapi.Explanation{Instance: listed(summary)}
	e.StackTrace = failures.StackTraceOf(summary.Stall.GetExecutionStalled())
	e.FailedSteps = facts.HiddenFailures()
	e.StillHeld = facts.StillHeld()
	e.HasUnawaited = summary.Working && facts.CompletedWithOpenActivity()
	e.Retries, e.MoreRetries = facts.EarlierRetries()
	if facts.HasError() {
		b.tryRetry(ctx, &facts, summary, instance)
		e.RetryRefused, _ = facts.Refusal()
		if summary.End != nil {
			e.Remedy = facts.Remedy()
		}
	}
	e.LastFailedRun = workflowhistory.LastFailedRun(summary.Start)
	e.RunOf = workflowhistory.OriginOf(id, summary.Start, workflowhistory.FailedRun)
	e.EventsOf = workflowhistory.OriginOf(id, summary.Start, workflowhistory.KeptEvents)
	facts.InQueue = b.queueView.Explain(ctx, summary, &e)
	e.Waits, e.More = explain.Waits(facts)
	if undecryptable {
		e.Waits[0].Remedy = "the instance goes on once its rows can be decrypted. If the key is lost, purge it by force"
	}
	e.Unconsumed = unmatched.Explain(facts.History)
	if facts.HasBacklog() {
		e.Unconsumed = unmatched.NeverConsumed(e.Unconsumed, facts.History)
	}
	return httpapi.WriteJSON(w, http.StatusOK, e)
}

// tryRetry adds what a retry would do. If that cannot be found out, the remedy says so.
func (b *Block) tryRetry(ctx context.Context, facts *explain.Facts, summary record.Summary, instance *record.Instance) {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	if rerun, err := b.engine.RerunOf(ctx, summary); err == nil && rerun.ID != "" {
		facts.Retry = &workflowapi.Retried{Refused: workflowapi.RefusedRerun, Message: explain.AlreadyRerun(facts.ID, rerun)}
		return
	}
	if facts.NoWorker || b.usable(ownerOptional) != nil {
		return
	}
	dryRun, err := b.engine.Retry(ctx, facts.ID, retry.Request{DryRun: true, Brief: true})
	if status.Code(err) == codes.FailedPrecondition {
		facts.RetryUnknown = status.Convert(err).Message()
	}
	if err != nil {
		return
	}
	facts.Retry = &dryRun
	if dryRun.Refused == workflowapi.RefusedReplaced || dryRun.Refused == workflowapi.RefusedOrdered {
		facts.CanRerun = b.engine.CanRerunFromFailure(ctx, instance)
	}
}

// addCrashes adds the tasks that crash the workers of this sidecar. While those are away, no owner can name them.
func (b *Block) addCrashes(facts *explain.Facts) {
	for _, c := range b.pool.Crashes() {
		if c.InstanceID != facts.ID {
			continue
		}
		t := explain.Trouble{Error: c.Why, Since: c.Since, Remedy: workers.CrashRemedy}
		if !c.Turn {
			t.EventID = &c.TaskID
		}
		// The owner's error for a task that is held back begins with the same words, and has the time of the next attempt.
		known := slices.IndexFunc(facts.Troubles, func(other explain.Trouble) bool { return strings.Contains(other.Error, c.Why) })
		if known < 0 {
			facts.Troubles = append(facts.Troubles, t)
			continue
		}
		t.Error = facts.Troubles[known].Error
		facts.Troubles[known] = t
	}
}

// askScheduler adds the timers that will not fire.
func (b *Block) askScheduler(ctx context.Context, facts *explain.Facts) {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	var err error
	if facts.Unscheduled, err = b.engine.Unscheduled(ctx, facts.ID, facts.History, facts.Inbox); err != nil {
		facts.Troubles = append(facts.Troubles, explain.Trouble{Error: "the scheduler cannot be asked: " + err.Error()})
	}
}

// askOwner adds the facts that only the owner has.
func (b *Block) askOwner(ctx context.Context, facts *explain.Facts, ended bool) {
	err := b.do(ctx, "", ownerOptional, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
		defer cancel()
		noWorker := func() bool {
			_, err := b.o.Actors.Placement().Lookup(ctx, activity.Type(b.o.Namespace, b.o.AppID), facts.ID)
			facts.NoWorker = errors.Is(err, placementclient.ErrNoHost)
			return facts.NoWorker
		}
		if noWorker() { // a call would wait some seconds for one
			return nil
		}
		troubles, err := b.engine.Troubles(ctx, facts.ID)
		if err != nil && noWorker() { // the last one has just gone
			return nil
		}
		for _, t := range troubles {
			facts.Troubles = append(facts.Troubles, explain.Trouble(t))
		}
		if !ended {
			b.addSlotWaits(ctx, facts)
		}
		return err
	})
	if err != nil && !ended {
		facts.Troubles = append(facts.Troubles, explain.Trouble{Error: "the replica that owns the instance cannot be asked: " + err.Error()})
	}
}
