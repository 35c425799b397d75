package engine

import (
	"context"
	"errors"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/raised"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/rerun"
)

// RerunFromFailure creates an instance that goes on from where another has failed, and returns its ID. If newID is "",
// the ID follows from the failed execution. A repeated request then creates nothing, and reports that the rerun existed.
// force accepts an instance that has completed further steps after the failure.
func (e *Engine) RerunFromFailure(ctx context.Context, sourceID, newID string, force bool) (id string, existed bool, err error) {
	if !e.canExist(sourceID) {
		return "", false, rerun.NoSource(sourceID)
	}
	source, err := e.opts.Records.Get(ctx, sourceID)
	switch {
	case errors.Is(err, record.ErrNotFound):
		return "", false, rerun.NoSource(sourceID)
	case err != nil:
		return "", false, err
	case workflowhistory.OriginOf(sourceID, source.Start, workflowhistory.KeptEvents) != "":
		return "", false, refuse(codes.FailedPrecondition, "the instance %q has no failed step, and only keeps events: deliver them with a plain rerun, or purge it", sourceID)
	}
	id = newID
	if id == "" {
		id = workflowhistory.RunID(source.Start.GetExecutionStarted().GetWorkflowInstance(), "rerun")
	} else if err := checkIDLength(id, maxNewID); err != nil {
		return "", false, err
	}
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
	if newID == "" && status.Code(err) == codes.AlreadyExists {
		return id, true, nil
	}
	return id, false, err
}

// copyToFailure returns the rerunCopier of methodRerunFailed, or with force that of methodRerunForced.
func (e *Engine) copyToFailure(force bool) rerunCopier {
	return func(source *record.Instance, _ *protos.RerunWorkflowFromEventRequest, id string) (history, inbox []*event, err error) {
		history, inbox, err = rerun.FromFailure(raised.ForRerun(source.History), source.ID, id, force, e.opts.Clock.Now())
		if err != nil {
			return nil, nil, refusal{status.Convert(err)}
		}
		return history, inbox, e.attestCopies(id, history, inbox)
	}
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

// copiedResults returns the IDs of the steps whose results a rerun has brought in its inbox. from is the index of the
// first event of a commit, and only the first commit of an instance can have both a step and its result.
func (d *mutableState) copiedResults(from int) (ids map[int32]bool) {
	if from > 0 || len(d.rec.Inbox) == 0 {
		return nil
	}
	ids = make(map[int32]bool)
	for _, e := range d.rec.Inbox {
		if _, id, ok := dedup.Of(e); ok {
			ids[id] = true
		}
	}
	return ids
}
