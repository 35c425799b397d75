package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/unverified"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// This file verifies and signs histories with the package signing, and authorizes callers with the package access.

// Verify checks a record that the store has returned together with damage, which may be nil. The error is
// signing.ErrTampered or signing.ErrSetup.
func (e *Engine) Verify(rec *record.Instance, damage error) error {
	err := e.verify(rec, damage)
	if err != nil && !hasEnded(rec.Summary().Status) {
		e.unverified.Add(rec.ID, err)
	}
	return err
}

// Unverified returns the tracker of the instances that Verify has refused.
func (e *Engine) Unverified() *unverified.Tracker { return e.unverified }

// checkSetup implements unverified.Options.Check. A tampered instance passes, so that its owner fails it.
func (e *Engine) checkSetup(ctx context.Context, id string) error {
	rec, err := e.read(ctx, id)
	if rec == nil {
		return err
	}
	if why := e.verify(rec, err); errors.Is(why, signing.ErrSetup) && !hasEnded(rec.Summary().Status) {
		return why
	}
	return nil
}

func (e *Engine) verify(rec *record.Instance, damage error) error {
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
	return verifyInbox(s, rec)
}

// verifyInbox checks the attestations of the results in a record's inbox.
func verifyInbox(s *signing.Signer, rec *record.Instance) error {
	index := sync.OnceValue(func() *historyIndex { return newHistoryIndex(rec.History) })
	for _, waiting := range rec.Inbox {
		kind, id, endsStep := dedup.Of(waiting)
		if !endsStep || kind == dedup.KindTimer {
			continue
		}
		step := index().stepEvent(rec.History, id)
		// Admit changes the event, so it gets a copy.
		if _, err := s.Admit(rec.ID, step, proto.CloneOf(waiting), rec.ExternalCertificates); err != nil {
			return err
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

// readVerified reads a record for a caller that does not change it. It verifies the record only while signing is on, so
// a signed instance stays readable after signing is turned off.
func (e *Engine) readVerified(ctx context.Context, id string) (*record.Instance, error) {
	rec, err := e.read(ctx, id)
	if rec != nil && e.opts.Signer.On() {
		if why := e.Verify(rec, err); why != nil {
			return nil, errUnverified(id, why)
		}
	}
	return rec, err
}

// summary returns what record.Store.Get returns. With signing it reads all rows, because the store's summary is not signed.
func (e *Engine) summary(ctx context.Context, id string) (record.Summary, error) {
	if e.opts.Signer.On() {
		rec, err := e.readVerified(ctx, id)
		if rec == nil || !rec.Exists() {
			return record.Summary{}, err
		}
		return summaryOf(rec, workflowhistory.ProgressOf(rec.History)), nil
	}
	s, err := e.opts.Records.Get(ctx, id)
	if !mayBeReplicaLag(s.Damage, s) {
		return s, err
	}
	// The record is read only because read waits for missing rows.
	rec, err := e.read(ctx, id)
	if rec == nil {
		return s, err
	}
	return e.opts.Records.Get(ctx, id)
}

// refuseAll refuses all requests but purges, and forgets the record, so that the next request verifies it again. The
// reminders stay, and bring the instance back.
func (in *instance) refuseAll(why error) {
	in.turns.abort()
	all := slices.Concat(in.data.unsaved, in.requests)
	in.data.setUnsaved(nil)
	in.requests = nil
	for _, r := range all {
		err := errParked
		if r.isPurge {
			err = r.do(in)
		}
		if errors.Is(err, errParked) {
			err = errUnverified(in.id, why)
			in.engine.warnUnverified.Do(func() { in.engine.opts.Log.Warn("a workflow instance is refused", "instance", in.id, "error", why) })
		}
		r.result <- err
	}
	in.data.unload()
}

// sign adds the signature of its events to a transaction, and the certificates of the results and the history that come with it.
func sign(signer *signing.Signer, d *mutableState, tx *transaction) error {
	var chain signing.Chain
	var stored int
	var known, foreign [][]byte
	if !tx.Reset {
		chain = chainOf(d.rec)
		stored = len(d.rec.History)
		known = d.rec.ExternalCertificates
	}
	extendsTampered := !tx.Reset && d.failedAsTampered()
	if signing.Condemned(tx.History) || extendsTampered {
		// A signature would vouch for the tampered events before it.
		return nil
	}
	events := tx.History
	if tx.Past != nil {
		// The load has verified these events, so one new signature may replace the chain.
		chain, stored, events = signing.Chain{}, 0, slices.Concat(tx.Past, tx.History)
	}
	added, encoded, err := signer.Sign(chain, stored, events)
	tx.RawHistory = encoded
	tx.Signatures = added.Signatures
	tx.Certificates = added.Certificates
	if err != nil || !signer.On() {
		return err
	}
	for _, chunk := range tx.Propagated.GetChunks() {
		foreign = append(foreign, chunk.GetSigningCertChains()...)
	}
	if !tx.Reset {
		for _, r := range tx.acknowledged {
			foreign = append(foreign, r.attesterCerts)
		}
	}
	tx.ExternalCertificates, err = signing.Foreign(known, foreign...)
	return err
}

// verifyResult checks a result for an open step. A wrong attestation fails an instance that has not ended.
func (in *instance) verifyResult(r *request, result *event) error {
	e := in.engine
	_, id, _ := dedup.Of(result)
	step := in.data.index.stepEvent(in.data.rec.History, id)
	expectedCaller := r.caller == e.opts.AppID || r.caller == step.GetRouter().GetTargetAppID()
	if !expectedCaller && e.mustCheckCaller(r.caller) {
		return refuse(codes.PermissionDenied, "the workflow instance %s has not called the app %.100q, and takes no result from it", in.id, r.caller)
	}
	if r.attesterCerts != nil {
		// An earlier try has verified the result, and has taken the certificates out of the event.
		return nil
	}
	certs, err := e.opts.Signer.Admit(in.id, step, result, nil)
	r.attesterCerts = certs
	if failure := signing.Failure(err); failure != nil && in.data.index.Ended == nil {
		return in.turns.fail(failure)
	}
	if err != nil {
		return errUnverified(in.id, err)
	}
	return nil
}

// mustCheckCaller reports whether a caller may act only in its own name. Without mTLS, a sidecar of Dapr may name
// no app. Such a caller is accepted, unless signing is on or an access policy restricts it.
func (e *Engine) mustCheckCaller(caller string) bool {
	return caller != "" || e.opts.Signer.On() || e.opts.Access.Restricts(caller)
}

// authorizeStart checks who creates an instance, and the history that comes with it.
func (e *Engine) authorizeStart(caller string, req *protos.CreateWorkflowInstanceRequest) error {
	started := req.GetStartEvent().GetExecutionStarted()
	history, historyErr := e.opts.Signer.Evidence(req.GetPropagatedHistory())
	if err := e.opts.Access.Workflow(caller, resource.WorkflowSchedule, started.GetName(), history); err != nil {
		return refusal{status.Convert(err)}
	}
	// A caller must not name a parent in a third app, because the result would reach it in the name of this app.
	parent := started.GetParentInstance()
	foreignParent := parent != nil && caller != e.opts.AppID && caller != parent.GetAppID()
	if foreignParent && e.mustCheckCaller(caller) {
		return refuse(codes.PermissionDenied, "the app %.100q can start children only for its own workflows", caller)
	}
	switch {
	case errors.Is(historyErr, signing.ErrTampered):
		return refuse(codes.PermissionDenied, "%v", historyErr)
	case historyErr != nil:
		return refuse(codes.FailedPrecondition, "%v", historyErr)
	}
	return nil
}

// authorize returns a refusal unless an app may do an operation with the instances of a workflow.
func (e *Engine) authorize(caller, operation, name string) error {
	if err := e.opts.Access.Workflow(caller, operation, name, nil); err != nil {
		return refusal{status.Convert(err)}
	}
	return nil
}

// authorizeReuse keeps an app from deleting an instance of another workflow by starting one with its id.
func (in *instance) authorizeReuse(caller string, start *event) error {
	if nameOf(in.data.start) == nameOf(start) {
		return nil
	}
	return in.engine.authorize(caller, resource.WorkflowPurge, nameOf(in.data.start))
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
