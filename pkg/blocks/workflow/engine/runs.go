package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// What must outlast an ended execution is copied to a failed instance with an ID of its own, before the commit that
// removes the original. That ID follows from the execution, so the next owner finds the copy after a crash. The copy has no
// work, and so needs no owner.

// failureUndecided is the error type of an instance that only keeps events.
const failureUndecided = "UndecidedEvents"

// keptEvents returns the undecided events with which the inbox of an ended instance begins.
func (d *mutableState) keptEvents() []*event {
	n := 0
	for n < len(d.rec.Inbox) && raised.IsKept(d.rec.Inbox[n]) {
		n++
	}
	return d.rec.Inbox[:n]
}

// origin returns the ID of the instance of which this one is a copy, or "".
func (in *instance) origin() string {
	start := in.data.start
	return cmp.Or(workflowhistory.OriginOf(in.id, start, workflowhistory.FailedRun), workflowhistory.OriginOf(in.id, start, workflowhistory.KeptEvents))
}

// saveFailedRun copies the instance if it has failed, and returns the ID of the last such copy, or "".
func (in *instance) saveFailedRun() (string, error) {
	d := in.data
	if d.status() != failed {
		return workflowhistory.LastFailedRun(d.start), nil
	}
	rec := d.rec
	id := workflowhistory.RunID(d.start.GetExecutionStarted().GetWorkflowInstance(), workflowhistory.FailedRun)
	return id, in.saveCopy(id, record.Change{
		Reset: true, Generation: rec.Generation, FirstCreated: rec.Summary().FirstCreated, Expires: rec.Summary().Expires, Rerun: new(rec.Summary().Rerun),
		History: rec.History, RawHistory: rec.RawHistory, CustomStatus: rec.CustomStatus, Propagated: rec.Propagated,
		Signatures: rec.Signatures, Certificates: rec.Certificates, ExternalCertificates: rec.ExternalCertificates,
	})
}

// saveKeptEvents moves the undecided events to an instance that never expires.
func (in *instance) saveKeptEvents() error {
	d := in.data
	opts := &in.engine.opts
	kept := d.keptEvents()
	old := d.start.GetExecutionStarted()
	of := &protos.WorkflowInstance{InstanceId: in.id, ExecutionId: old.GetWorkflowInstance().GetExecutionId()}
	id := workflowhistory.RunID(of, workflowhistory.KeptEvents)
	failure := &protos.TaskFailureDetails{ErrorType: failureUndecided, IsNonRetriable: true, ErrorMessage: fmt.Sprintf(
		`%.100q has ended, and may not have consumed the events in this history (%d): deliver them with "dapr workflow rerun", or discard them with "dapr workflow purge"`,
		in.id, len(kept))}
	now := opts.Clock.Now()
	start := startEvent(now, &protos.ExecutionStartedEvent{Name: old.GetName(), Input: old.GetInput(), Tags: old.GetTags(), WorkflowInstance: of})
	history := slices.Concat([]*event{turnStartedEvent(now), start}, kept, []*event{completedEvent(0, failed, nil, failure, now)})
	tx := transaction{Change: record.Change{Reset: true, History: history}}
	if err := sign(opts.Signer, d, &tx); err != nil {
		return err
	}
	if err := in.saveCopy(id, tx.Change); err != nil {
		return err
	}
	opts.Log.Warn("events are kept, because their workflow instance may not have consumed them: rerun or purge the instance that has them", "instance", in.id, "keptIn", id)
	return in.committer.commit(change{taken: len(kept)})
}

// saveCopy creates the record of another ID, unless that exists.
func (in *instance) saveCopy(id string, c record.Change) error {
	e := in.engine
	ctx, cancel := context.WithTimeout(in.ctx, recovery.CommitTimeout)
	defer cancel()
	rec, err := e.opts.Records.Load(ctx, id)
	if rec != nil && rec.Exists() {
		return nil
	}
	if !errors.Is(err, record.ErrNotFound) {
		return err
	}
	if !c.Expires.IsZero() {
		// A reminder that fired before the commit would find nothing to purge.
		c.Expires = slices.MaxFunc([]time.Time{c.Expires, e.opts.Clock.Now().Add(recovery.CommitTimeout)}, time.Time.Compare)
		reminder, err := e.retention.Schedule(ctx, id, executionOf(in.data.start), c.Expires)
		if err != nil {
			return err
		}
		defer e.retention.AfterCommit(e.ctx, reminder)
	}
	return e.opts.Records.Commit(ctx, rec, c)
}

// deliverKept sends the events that an instance keeps to their origin, and then purges it. Their delivery keys make a
// repetition safe.
func (e *Engine) deliverKept(ctx context.Context, id, origin string) error {
	rec, err := e.Load(ctx, id)
	if err != nil {
		return err
	}
	started := firstStart(rec.History, nil).GetExecutionStarted()
	for i, kept := range rec.History {
		if !raised.IsKept(kept) {
			continue
		}
		start := raised.StartOfKept(kept)
		if start.GetName() == "" {
			start = &protos.CreateInstanceRequest{Name: started.GetName(), Input: started.GetInput()}
		}
		req := &protos.RaiseEventRequest{InstanceId: origin, Name: kept.GetEventRaised().GetName(), Input: kept.GetEventRaised().GetInput()}
		if err := e.RaiseOrStart(ctx, req, start, fmt.Sprint("kept ", id, " ", i)); err != nil {
			return err
		}
	}
	_, err = e.Purge(ctx, id, PurgeOptions{})
	return err
}
