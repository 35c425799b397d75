package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/signing"
)

// This file has what the engine asks of the packages signing and access.

// Verify checks a record that the store has returned together with damage, which may be nil. The error is
// signing.ErrTampered or signing.ErrSetup.
func (e *Engine) Verify(rec *record.Instance, damage error) error {
	s := e.opts.Signer
	switch {
	case !rec.Exists() || signing.Condemned(rec.History):
		return nil
	case !s.On():
		return s.Fits(len(rec.History), len(rec.Signatures))
	case damage != nil:
		return fmt.Errorf("%w: %w", signing.ErrTampered, damage)
	}
	if err := s.Verify(rec.RawHistory, chainOf(rec)); err != nil {
		return err
	}
	if _, err := s.VerifyPropagated(rec.Propagated); err != nil {
		return err
	}
	var index *historyIndex
	for _, waiting := range rec.Inbox {
		if kind, id, ok := dedup.Of(waiting); ok && kind != dedup.KindTimer {
			if index == nil {
				index = newHistoryIndex(rec.History)
			}
			if _, err := s.Admit(rec.ID, index.stepEvent(rec.History, id), proto.CloneOf(waiting), rec.ExternalCertificates); err != nil {
				return err
			}
		}
	}
	return nil
}

func chainOf(rec *record.Instance) signing.Chain {
	return signing.Chain{Signatures: rec.Signatures, Certificates: rec.Certificates}
}

func errUnverified(id string, why error) error {
	return refuse(codes.FailedPrecondition, "workflow instance %s: %v", id, why)
}

// readVerified is read for those who only look at an instance. While signing is off, they may also see a signed one.
func (e *Engine) readVerified(ctx context.Context, id string) (*record.Instance, error) {
	rec, err := e.read(ctx, id)
	if rec != nil && e.opts.Signer.On() {
		if why := e.Verify(rec, err); why != nil {
			return nil, errUnverified(id, why)
		}
	}
	return rec, err
}

// summary is record.Store.Get. With signing it reads all rows, because the store's summary is not signed.
func (e *Engine) summary(ctx context.Context, id string) (record.Summary, error) {
	if !e.opts.Signer.On() {
		s, err := e.opts.Records.Get(ctx, id)
		if !mayBeReplicaLag(s.Damage, s) {
			return s, err
		}
		if rec, err := e.read(ctx, id); rec == nil { // it waits for the row
			return s, err
		}
		return e.opts.Records.Get(ctx, id)
	}
	rec, err := e.readVerified(ctx, id)
	if rec == nil || !rec.Exists() {
		return record.Summary{}, err
	}
	s, index := rec.Summary(), newHistoryIndex(rec.History)
	s.Start, s.End, s.CustomStatus, s.Status = firstStart(rec.History, rec.Inbox), index.Ended, rec.CustomStatus, index.Status(rec.Inbox)
	s.FirstTurn = rec.FirstTurn()
	return s, nil
}

// refuseAll refuses all requests but purges, and forgets the record, so that the next request verifies it again. The
// reminders stay, and bring the instance back.
func (in *instance) refuseAll(why error) {
	in.turns.abort()
	all := slices.Concat(in.data.unsaved, in.backlog)
	in.data.unsaved, in.backlog, in.outbox.caughtUp = nil, nil, true // nothing may be sent for this history
	for _, r := range all {
		err := errParked
		if r.isPurge {
			err = r.do(in)
		}
		if errors.Is(err, errParked) {
			err = errUnverified(in.id, why)
			in.engine.warnUnverified.Do(func() { in.engine.opts.Log.Warn("a workflow instance is refused", "instance", in.id, "error", why) })
		}
		r.answered <- err
	}
	in.data.unload()
}

// sign adds the signature of its events to a transaction, and the certificates of the results and the history that come with it.
func sign(signer *signing.Signer, d *mutableState, tx *transaction) error {
	var chain signing.Chain
	var stored int
	var known, foreign [][]byte
	if !tx.Reset {
		chain, stored, known = chainOf(d.rec), len(d.rec.History), d.rec.ExternalCertificates
	}
	if signing.Condemned(tx.History) || !tx.Reset && d.failedAsTampered() { // a signature would vouch for what is before it
		return nil
	}
	added, encoded, err := signer.Sign(chain, stored, tx.History)
	tx.RawHistory, tx.Signatures, tx.Certificates = encoded, added.Signatures, added.Certificates
	if err != nil || !signer.On() {
		return err
	}
	for _, chunk := range tx.Propagated.GetChunks() {
		foreign = append(foreign, chunk.GetSigningCertChains()...)
	}
	for _, r := range tx.acknowledged {
		if !tx.Reset {
			foreign = append(foreign, r.attesterCerts)
		}
	}
	tx.ExternalCertificates, err = signing.Foreign(known, foreign...)
	return err
}

// verifyResult checks a result for an open step. It ends the instance if the attestation is wrong.
func (in *instance) verifyResult(r *request, result *event) (err error) {
	o := &in.engine.opts
	_, id, _ := dedup.Of(result)
	step := in.data.index.stepEvent(in.data.rec.History, id)
	if caller := r.caller; caller != o.AppID && caller != step.GetRouter().GetTargetAppID() && in.engine.mustCheckCaller(caller) {
		return refuse(codes.PermissionDenied, "the workflow instance %s has not called the app %.100q, and takes no result from it", in.id, caller)
	}
	if r.attesterCerts != nil { // from an earlier try, which has taken it out of the event
		return nil
	}
	r.attesterCerts, err = o.Signer.Admit(in.id, step, result, nil)
	if failure := signing.Failure(err); failure != nil {
		return in.turns.fail(failure)
	}
	if err != nil {
		return errUnverified(in.id, err)
	}
	return nil
}

// mustCheckCaller reports whether a caller may act only in its own name. Without mTLS, a sidecar of Dapr may name no app,
// which passes unless there is a policy.
func (e *Engine) mustCheckCaller(caller string) bool {
	return caller != "" || e.opts.Signer.On() || e.opts.Access.Restricts(caller)
}

// authorizeStart checks who creates an instance, and the history that comes with it.
func (e *Engine) authorizeStart(caller string, req *protos.CreateWorkflowInstanceRequest) error {
	started := req.GetStartEvent().GetExecutionStarted()
	history, err := e.opts.Signer.Evidence(req.GetPropagatedHistory())
	if err := e.opts.Access.WorkflowAfter(caller, resource.WorkflowSchedule, started.GetName(), history); err != nil {
		return refusal{status.Convert(err)}
	}
	// The result would reach the parent in the name of this app.
	if parent := started.GetParentInstance(); parent != nil && caller != e.opts.AppID && caller != parent.GetAppID() && e.mustCheckCaller(caller) {
		return refuse(codes.PermissionDenied, "the app %.100q can start children only for its own workflows", caller)
	}
	switch {
	case errors.Is(err, signing.ErrTampered):
		return refuse(codes.PermissionDenied, "%v", err)
	case err != nil:
		return refuse(codes.FailedPrecondition, "%v", err)
	}
	return nil
}

// authorize returns a refusal unless an app may do an operation with the instance of a start event.
func (e *Engine) authorize(caller, operation string, start *event) error {
	return e.authorizeName(caller, operation, start.GetExecutionStarted().GetName())
}

// authorizeName is authorize for the name of a workflow.
func (e *Engine) authorizeName(caller, operation, name string) error {
	if err := e.opts.Access.Workflow(caller, operation, name); err != nil {
		return refusal{status.Convert(err)}
	}
	return nil
}

// authorizeReuse keeps an app from deleting an instance of another workflow by starting one with its id.
func (in *instance) authorizeReuse(caller string, start *event) error {
	if in.data.start.GetExecutionStarted().GetName() == start.GetExecutionStarted().GetName() {
		return nil
	}
	return in.engine.authorize(caller, resource.WorkflowPurge, in.data.start)
}

// operationOf returns the name that a WorkflowAccessPolicy has for sending an event.
func operationOf(e *event) string {
	switch e.GetEventType().(type) {
	case *protos.HistoryEvent_ExecutionTerminated:
		return resource.WorkflowTerminate
	case *protos.HistoryEvent_ExecutionSuspended:
		return resource.WorkflowPause
	case *protos.HistoryEvent_ExecutionResumed:
		return resource.WorkflowResume
	}
	return resource.WorkflowRaise
}
