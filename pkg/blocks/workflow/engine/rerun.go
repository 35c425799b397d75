package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// Rerun creates an instance that goes on from an event of one that has ended, and returns its id. If the source
// only keeps undecided events, Rerun delivers those, and returns the id of their instance.
func (e *Engine) Rerun(ctx context.Context, req *protos.RerunWorkflowFromEventRequest) (string, error) {
	id, err := retry.NewRerunID(req)
	if err != nil {
		return "", err
	}
	if err := checkIDLength(id, maxNewID); err != nil {
		return "", err
	}
	to, err := e.addressOf(req, id)
	if err != nil {
		return "", err
	}
	if source := req.GetSourceInstanceID(); to.appID == "" && e.canExist(source) {
		s, err := e.opts.Records.Get(ctx, source)
		if err != nil && !errors.Is(err, record.ErrNotFound) {
			return "", err
		}
		if origin := workflowhistory.OriginOf(source, s.Start, workflowhistory.KeptEvents); origin != "" {
			return origin, e.deliverKept(ctx, source, origin)
		}
	}
	err = e.call(ctx, to, methodRerun, req, nil)
	return id, err
}

// copyToEvent returns the history and the inbox with which a rerun from an event begins. Either has the start event.
func (e *Engine) copyToEvent(source *record.Instance, req *protos.RerunWorkflowFromEventRequest, id string) (history, inbox []*event, err error) {
	events, now := raised.ForRerun(source.History), e.opts.Clock.Now()
	asksForStart := req.GetEventID() == 0 && !req.GetOverwriteInput()
	if asksForStart && hasOnlyEvents(source.History) {
		history, inbox, err = retry.RerunFailed{ID: source.ID, History: events}.Rerun(id, false, now)
		inbox = slices.DeleteFunc(inbox, func(e *event) bool { return e.GetEventRaised() != nil })
	} else {
		history, err = retry.RerunHistory(events, req, id, now)
	}
	if err != nil {
		return nil, nil, refusal{status.Convert(err)}
	}
	return history, append(inbox, raised.MissingInRerun(source.History, history)...), nil
}

// hasOnlyEvents reports whether a history has failed with starting events, but without a step from which to rerun it.
func hasOnlyEvents(history []*event) bool {
	hasFailed := workflowhistory.ProgressOf(history).Status(nil) == failed
	return hasFailed && slices.ContainsFunc(history, raised.IsStarting) && !slices.ContainsFunc(history, workflowhistory.Begins)
}

// serveRerun serves methodRerun.
func (e *Engine) serveRerun(ctx context.Context, id, caller string, req *protos.RerunWorkflowFromEventRequest) error {
	source, err := e.readSource(ctx, req.GetSourceInstanceID(), caller)
	if err != nil {
		return err
	}
	history, inbox, err := e.copyToEvent(source, req, id)
	if err != nil {
		return err
	}
	if err := e.createRerun(ctx, id, source, history, inbox); err != nil {
		return err
	}
	// After an error, the caller would create a second rerun.
	if err := e.markRerun(ctx, summaryOf(source, workflowhistory.ProgressOf(source.History)), id, rerunCreated); err != nil {
		e.opts.Log.Warn("a failed workflow instance does not remember its rerun: purge it, so that nobody retries it", "instance", source.ID, "rerun", id, "error", err)
	}
	return nil
}

// readSource returns the instance that a rerun copies. The owner of the new instance reads it itself, because its history
// may be too large for a call.
func (e *Engine) readSource(ctx context.Context, id, caller string) (*record.Instance, error) {
	source, err := e.readVerified(ctx, id)
	if errors.Is(err, record.ErrNotFound) {
		return nil, refusal{status.Convert(retry.NoRerunSource(id))}
	}
	if _, damaged := errors.AsType[*record.DamagedError](err); damaged {
		return nil, refuse(codes.FailedPrecondition, "%v", err)
	}
	if err != nil {
		return nil, err
	}
	if err := e.authorize(caller, resource.WorkflowRerun, nameOf(firstStart(source.History, source.Inbox))); err != nil {
		return nil, err
	}
	if signing.Condemned(source.History) {
		return nil, errUnverified(source.ID, signing.ErrTampered)
	}
	return source, nil
}

func (e *Engine) createRerun(ctx context.Context, id string, source *record.Instance, history, inbox []*event) error {
	_, err := e.submitStart(ctx, id, &request{source: fromClient, size: int(source.Footprint()), do: func(in *instance) error {
		switch {
		case !in.data.exists():
			ticket := in.rerunTicket(firstStart(history, inbox))
			return in.committer.commit(change{Change: record.Change{Reset: true, Ticket: ticket, History: history, Inbox: inbox, Propagated: source.Propagated}})
		case executionOf(in.data.start) == executionOf(firstStart(history, inbox)):
			// An earlier try has created the instance, although the store has reported an error.
			return nil
		}
		return refusal{status.Convert(retry.RerunExists(id))}
	}})
	return err
}
