package workflows

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// atOnce is how many instances ApplyAll changes at the same time.
const atOnce = 16

var (
	unfinished = []string{"PENDING", "RUNNING", "SUSPENDED", "STALLED"}
	ended      = []string{"COMPLETED", "FAILED", "TERMINATED", "CANCELED", "CONTINUED_AS_NEW"}
)

// Change is an action of package workflowapi, such as Suspend, with its arguments.
type Change struct {
	Action string
	workflowapi.ActionRequest
	// FromFirstTask makes Rerun ignore EventID. SDKs give their first task the id 0 or 1.
	FromFirstTask bool
	// OrStart is the workflow that Raise starts if the instance is missing or has ended, or is empty. StartInput may be nil.
	OrStart    string
	StartInput *string
	// Error limits Select to the instances whose error contains this text, or whose ErrorGroup has this ID.
	Error string
}

func (c Change) reruns() bool {
	return c.Action == workflowapi.Rerun || c.Action == workflowapi.RerunFromFailure
}

func (c Change) retries() bool { return c.Action == workflowapi.Retry && !c.GiveUp }

// takesFailed reports whether the change has an effect on a FAILED instance, as well as on unfinished ones. A termination
// forbids its retry.
func (c Change) takesFailed() bool { return c.retries() || c.Action == workflowapi.Terminate }

// statuses returns those of the instances on which the action has an effect.
func (c Change) statuses() []string {
	switch c.Action {
	case workflowapi.Suspend:
		return []string{"PENDING", "RUNNING"}
	case workflowapi.Resume:
		return []string{"SUSPENDED"}
	case workflowapi.Raise:
		return []string{"PENDING", "RUNNING", "SUSPENDED"}
	case workflowapi.Purge, workflowapi.Rerun:
		return ended
	case workflowapi.RerunFromFailure:
		return []string{"FAILED"}
	case workflowapi.Retry:
		if c.GiveUp {
			return []string{"STALLED"}
		}
		return []string{"STALLED", "FAILED"}
	}
	return unfinished
}

// Narrow limits a query to the instances on which the change has an effect. It is an error if the query names
// another status. A forced purge takes any status, but selects an unfinished instance only if the query names its
// status. Likewise, Retry takes running instances, and Terminate failed ones, only if the query names that status.
func (c Change) Narrow(q workflowapi.Query) (workflowapi.Query, error) {
	for _, status := range q.Statuses {
		switch {
		case slices.Contains(c.statuses(), status):
		case c.Action == workflowapi.Purge && c.Force:
		case c.retries() && status == "RUNNING", c.takesFailed() && status == "FAILED":
		case c.Action == workflowapi.Purge:
			return q, fmt.Errorf("an instance that is %s has not ended: terminate it first, or purge it with --force", status)
		default:
			return q, fmt.Errorf("%s does nothing to an instance that is %s: use the status %s", c.Action, status, strings.Join(c.statuses(), ", "))
		}
	}
	if len(q.Statuses) == 0 {
		q.Statuses = c.statuses()
	}
	return q, nil
}

// Select returns all instances for ApplyAll that match a query from Narrow, the oldest first.
func (a *App) Select(ctx context.Context, c Change, q workflowapi.Query) ([]workflowapi.Instance, error) {
	q.Reindex = c.Action == workflowapi.Recover // neither Dapr nor a restore keeps the index of the list
	found, _, err := a.List(ctx, q)
	if c.retries() {
		found = WithoutReruns(found)
	}
	return slices.DeleteFunc(found, func(i workflowapi.Instance) bool {
		rerunsWithParent := c.reruns() && i.Parent != ""
		hasOtherStall := c.Action == workflowapi.Retry && i.Status == "STALLED" && i.StallReason != workflowapi.StallFailure
		return rerunsWithParent || hasOtherStall || !hasError(i, c.Error)
	}), err
}

// Result is what a change has done to one instance.
type Result struct {
	ID string
	// NewID is the instance that Rerun has started.
	NewID string
	// Skipped is "", or why there was nothing to do, such as "it is COMPLETED".
	Skipped string
	// Hint is "", or a sentence that names the command which the user may have meant.
	Hint string
	Err  error

	withParent bool // a retry has also continued the parent
}

// endedError refuses a change that is not for instances that have ended.
type endedError struct{ error }

// Refused reports whether an error, which may be nil, shows that the change has had no effect.
func (c Change) Refused(err error) bool {
	switch sidecarapi.ErrorCode(err) {
	case "ERR_BAD_REQUEST", workflowapi.CodeNotFound, workflowapi.CodeRetryRefused, workflowapi.CodeStillFails:
		return true
	case workflowapi.CodeConflict:
		return c.Action != workflowapi.Purge // A purge may have deleted some children before one refuses.
	}
	return errors.As(err, new(endedError))
}

// Apply changes one instance. It skips one that has ended, unless the change is for those.
func (a *App) Apply(ctx context.Context, c Change, id string) Result {
	r := a.apply(ctx, c, id)
	if c.retries() && isRefusedRetry(r.Err) {
		r.Err = fmt.Errorf(`%w; "dapr workflow explain" shows what would help`, r.Err)
	}
	return r
}

func (a *App) apply(ctx context.Context, c Change, id string) Result {
	if c.Action == workflowapi.Purge || c.reruns() || c.OrStart != "" {
		return a.send(ctx, c, id)
	}
	// The sidecar accepts the other actions without an effect, as the SDKs expect.
	i, err := a.Get(ctx, id)
	switch {
	case err != nil:
		return a.send(ctx, c, id)
	case !slices.Contains(ended, i.Status):
		return a.sendAndJudge(ctx, c, i)
	case c.Action == workflowapi.Raise:
		return Result{ID: id, Err: endedError{fmt.Errorf("the instance %q is %s, and takes no more events", id, i.Status)}}
	case c.takesFailed() && i.Status == "FAILED":
		return a.sendAndJudge(ctx, c, i)
	case c.Action == workflowapi.Terminate && a.hasUnawaited(ctx, i):
		r := a.send(ctx, c, id)
		r.Hint = "A completed instance keeps its status, but its queued activities are dropped."
		return r
	}
	return Result{ID: id, Skipped: "it is " + i.Status, Hint: c.hint(i)}
}

func (a *App) send(ctx context.Context, c Change, id string) Result {
	if c.OrStart != "" {
		return Result{ID: id, Err: a.raiseOrStart(ctx, c, id)}
	}
	if c.Action == workflowapi.Retry {
		return a.retry(ctx, c, id)
	}
	if c.FromFirstTask {
		var err error
		if c.EventID, err = a.firstTask(ctx, id); err != nil {
			return Result{ID: id, Err: err}
		}
	}
	var started workflowapi.Started
	err := a.call(ctx, http.MethodPost, id, c.Action, c.ActionRequest, &started)
	if started.Existed {
		return Result{ID: id, Skipped: "it was already rerun as " + started.ID}
	}
	r := Result{ID: id, NewID: started.ID, Err: err}
	isRerun := c.Action == workflowapi.Rerun || c.Action == workflowapi.RerunFromFailure
	if err == nil && isRerun {
		r.Hint = `A rerun has a new instance ID, so idempotency keys that contain it change. "dapr workflow retry" keeps the ID.`
	}
	return r
}

// firstTask returns the lowest id of an activity, timer or child. Without one it returns 0, which the sidecar accepts
// only for a failed run of raise-or-start.
func (a *App) firstTask(ctx context.Context, id string) (uint32, error) {
	var ids []uint32
	_, err := a.eachEvent(ctx, id, func(e *protos.HistoryEvent) {
		if e.GetTaskScheduled() != nil || e.GetTimerCreated() != nil || e.GetChildWorkflowInstanceCreated() != nil {
			ids = append(ids, uint32(e.GetEventId()))
		}
	})
	if len(ids) == 0 {
		return 0, err
	}
	return slices.Min(ids), err
}

// ApplyAll changes the instances from Select, several at a time, and passes each result to report, one after the
// other. It goes on if the sidecar refuses an instance. After an error that all others would get too, such as a lost
// connection or an app without a worker, it stops and returns that error.
func (a *App) ApplyAll(ctx context.Context, c Change, instances []workflowapi.Instance, report func(Result)) error {
	var retried retriedFamilies
	for len(instances) > 0 {
		now, later := c.parentsFirst(instances)
		if err := a.applyTogether(ctx, c, now, &retried, report); err != nil {
			return err
		}
		instances = later
	}
	return nil
}

// parentsFirst holds back the instances whose parent is among them, if the change also reaches children. A parent that
// outlived its child would get a failure, and run the code that handles it.
func (c Change) parentsFirst(instances []workflowapi.Instance) (now, later []workflowapi.Instance) {
	ends := c.Action == workflowapi.Terminate || c.Action == workflowapi.Purge && c.Force
	if !ends && !c.retries() {
		return instances, nil
	}
	selected := make(map[string]bool, len(instances))
	for _, i := range instances {
		selected[i.ID] = true
	}
	for _, i := range instances {
		if selected[i.Parent] && i.Parent != i.ID { // A parent in another app can have the same ID.
			later = append(later, i)
		} else {
			now = append(now, i)
		}
	}
	if len(now) == 0 { // Reused IDs can form a cycle. The oldest instance goes first then.
		return later[:1], later[1:]
	}
	return now, later
}

func (a *App) applyTogether(ctx context.Context, c Change, instances []workflowapi.Instance, retried *retriedFamilies, report func(Result)) error {
	var reporting sync.Mutex
	group, going := panics.WithContext(ctx)
	group.SetLimit(atOnce)
	if c.retries() {
		group.SetLimit(retriesAtOnce)
	}
	for _, i := range instances {
		group.Go(func() error {
			if going.Err() != nil {
				return ctx.Err()
			}
			r := Result{ID: i.ID, Skipped: "its parent was retried, together with the children that it waits for"}
			if !retried.covers(i) {
				r = a.sendAndJudge(ctx, c, i) // with ctx, so that another's failure leaves no outcome unknown
			}
			switch code := sidecarapi.ErrorCode(r.Err); {
			case r.Err == nil:
			case code == "" || code == workflowapi.CodeNoWorker:
				return r.Err
			case code == workflowapi.CodeNotFound: // such as the child of a purged instance
				r = Result{ID: i.ID, Skipped: "it is purged already"}
			case code == workflowapi.CodeConflict && c.Action == workflowapi.Retry && i.Status == "RUNNING":
				r = Result{ID: i.ID, Skipped: "no activity waits for its next attempt"}
			case code == workflowapi.CodeConflict:
				r = a.skipIfChanged(ctx, r, i)
			}
			if c.retries() {
				r = skipRefusal(r, i)
				retried.note(i, r)
			}
			reporting.Lock()
			defer reporting.Unlock()
			report(r)
			return nil
		})
	}
	return group.Wait()
}

// skipIfChanged turns a conflict into a skip if the instance has changed since it was selected.
func (a *App) skipIfChanged(ctx context.Context, conflict Result, i workflowapi.Instance) Result {
	switch now, err := a.Get(ctx, i.ID); {
	case err != nil:
	case now.Status != i.Status:
		return Result{ID: i.ID, Skipped: "it has become " + now.Status}
	case now.Status == "FAILED" && now.Updated.After(i.Updated): // as after the retry of a sibling
		return Result{ID: i.ID, Skipped: "it was retried meanwhile, and has failed again"}
	}
	return conflict
}
