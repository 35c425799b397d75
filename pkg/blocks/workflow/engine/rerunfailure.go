package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// RerunFromFailure creates an instance that goes on from where another has failed, and returns its ID. If newID is "",
// the ID follows from the failed execution. A repeated request then creates nothing, and reports that the rerun existed.
// force accepts what retry.RerunFailed.Rerun would refuse.
func (e *Engine) RerunFromFailure(ctx context.Context, sourceID, newID string, force bool) (id string, existed bool, err error) {
	if !e.canExist(sourceID) {
		return "", false, retry.NoRerunSource(sourceID)
	}
	source, err := e.opts.Records.Get(ctx, sourceID)
	switch {
	case errors.Is(err, record.ErrNotFound):
		return "", false, retry.NoRerunSource(sourceID)
	case err != nil:
		return "", false, err
	case workflowhistory.OriginOf(sourceID, source.Start, workflowhistory.KeptEvents) != "":
		return "", false, refuse(codes.FailedPrecondition, "the instance %q has no failed step, and only keeps events: deliver them with a plain rerun, or purge it", sourceID)
	}
	earlier, err := e.RerunOf(ctx, source)
	isCreated := earlier.ID != "" && !earlier.Pending
	switch {
	case err != nil:
		return "", false, err
	case isCreated && newID == "":
		return earlier.ID, true, e.markRerun(ctx, source, earlier.ID, rerunCreated)
	case isCreated:
		return "", false, refuse(codes.AlreadyExists, "%s", explain.AlreadyRerun(sourceID, earlier))
	case newID != "" && newID != earlier.ID:
		if err := e.checkUnused(ctx, newID); err != nil {
			return "", false, err
		}
	}
	id = cmp.Or(newID, earlier.ID, derivedRerunID(source))
	req := &protos.RerunWorkflowFromEventRequest{SourceInstanceID: sourceID, NewInstanceID: &id}
	to, err := e.addressOf(req, id)
	if err != nil {
		return "", false, err
	}
	method := methodRerunFailed
	if force {
		method = methodRerunForced
	}
	err = e.call(ctx, to, method, req, nil)
	if status.Code(err) == status.Code(errRetryNeedsWorker) {
		return "", false, ErrNoWorker
	}
	if newID == "" && status.Code(err) == codes.AlreadyExists {
		return id, true, nil
	}
	return id, false, err
}

// checkUnused keeps a source from remembering an unrelated instance as its rerun.
func (e *Engine) checkUnused(ctx context.Context, id string) error {
	if err := checkIDLength(id, maxNewID); err != nil {
		return err
	}
	_, err := e.Get(ctx, id)
	if status.Code(err) == codes.NotFound {
		return nil
	}
	return cmp.Or(err, retry.RerunExists(id))
}

// serveRerunFromFailure serves methodRerunFailed, and with force methodRerunForced.
func (e *Engine) serveRerunFromFailure(ctx context.Context, id, sourceID string, force bool) error {
	source, err := e.readSource(ctx, sourceID, e.opts.AppID)
	if err != nil {
		return err
	}
	history, inbox, err := e.failedSource(ctx, source).Rerun(id, force, e.opts.Clock.Now())
	switch code := status.Code(err); {
	case errors.Is(err, workers.ErrNoWorker):
		return errRetryNeedsWorker
	case code == codes.FailedPrecondition || code == codes.InvalidArgument:
		return refusal{status.Convert(err)}
	case err != nil:
		return err
	}
	if err := e.attestCopies(id, history, inbox); err != nil {
		return err
	}
	summary := summaryOf(source, workflowhistory.ProgressOf(source.History))
	if err := e.markRerun(ctx, summary, id, rerunPlanned); err != nil {
		return err
	}
	err = e.createRerun(ctx, id, source, history, inbox)
	switch {
	case err == nil || status.Code(err) == codes.AlreadyExists:
		return cmp.Or(e.markRerun(ctx, summary, id, rerunCreated), err)
	case isRefusal(err) || failures.PermanentFromStore(err):
		return cmp.Or(e.markRerun(ctx, summary, id, rerunRefused), err)
	}
	return err
}

func (e *Engine) failedSource(ctx context.Context, source *record.Instance) retry.RerunFailed {
	childHistory := func(created *event) ([]*event, error) {
		if cmp.Or(created.GetRouter().GetTargetAppID(), e.opts.AppID) != e.opts.AppID {
			return nil, nil
		}
		child, err := e.Load(ctx, created.GetChildWorkflowInstanceCreated().GetInstanceId())
		if status.Code(err) == codes.NotFound {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		// A later generation has lost the steps of the earlier ones.
		isWhole := child.Generation == 1 && child.Summary().FirstCreated.IsZero()
		if !isWhole || !(expectation{parent: source.ID}).matches(firstStart(child.History, nil)) {
			return nil, nil
		}
		return child.History, nil
	}
	return retry.RerunFailed{
		ID: source.ID, History: raised.ForRerun(source.History), HasLateSignal: raised.HasLateSignal(source.Inbox),
		Replay: e.replayer(ctx, source), ChildHistory: childHistory,
	}
}

// CanRerunFromFailure reports whether RerunFromFailure would accept an instance without force, unless that has a rerun.
func (e *Engine) CanRerunFromFailure(ctx context.Context, source *record.Instance) bool {
	_, _, err := e.failedSource(ctx, source).Rerun(source.ID, false, e.opts.Clock.Now())
	return err == nil
}

// attestCopies attests the results in the inbox of a rerun, because an inbox is not signed. The signature of the source
// has vouched for them.
func (e *Engine) attestCopies(id string, history, inbox []*event) (err error) {
	index := newHistoryIndex(history)
	for _, result := range inbox {
		if kind, step, _ := dedup.Of(result); kind == dedup.KindTask {
			task := index.stepEvent(history, step).GetTaskScheduled()
			err = e.opts.Signer.AttestActivity(id, task.GetName(), task.GetInput(), result)
		} else if kind == dedup.KindChild {
			err = e.opts.Signer.AttestChild(id, index.stepEvent(history, step).GetChildWorkflowInstanceCreated().GetInput(), result)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
