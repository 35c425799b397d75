package diagnostics

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// SetComponents replaces the names of the app's components. The caller must not change the map afterwards.
func (r *Recorder) SetComponents(names map[string]bool) {
	for name := range names {
		if !r.isComponent(name) { // Its calls may have failed because the app lacked it.
			r.clear(symptom.Subject{Kind: symptom.Component, Name: name}, "")
		}
	}
	r.components.Store(&names)
	r.forgetMissing(func(s symptom.Subject, _ time.Time) bool { return s.Kind == symptom.Component && names[s.Name] })
}

func (r *Recorder) isComponent(name string) bool {
	known := r.components.Load()
	return known != nil && (*known)[name]
}

// Refusing reports whether recording an accepted request can have an effect.
func (r *Recorder) Refusing() bool { return r != nil && r.refusing.Load() > 0 }

// Request is a request to the API that has ended.
type Request struct {
	// Operation must come from a fixed set.
	Operation string
	// Component is what the request names. It counts only if the app has such a component, so callers cannot create subjects.
	Component string
	// Err is nil for a success.
	Err error
	// IsRelayed is true for service invocation, whose statuses come from another app.
	IsRelayed bool
	// WasLeftWaiting says that the operation waits for as long as its caller likes, and that the caller has left.
	WasLeftWaiting bool
}

// RecordRequest notes how a request to the API has ended.
func (r *Recorder) RecordRequest(req Request) {
	if r == nil {
		return
	}
	refused := symptom.Subject{Kind: symptom.Refused, Reason: req.Operation}
	if r.isComponent(req.Component) {
		refused.Name = strings.Clone(req.Component) // the subject must not keep the request in memory
	}
	failed := refused
	failed.Kind = symptom.Requests
	verdict := VerdictOf(req.Err, req.IsRelayed)
	if req.Err != nil && r.Notifies() {
		r.notifyOfRefusal(req.Operation, verdict, apierror.From(req.Err))
	}
	switch {
	case verdict == Accepted:
		r.clear(refused, "")
		r.clear(failed, "")
	case verdict == Refused:
		r.add(refused, "", errors.New(apierror.From(req.Err).Message), ifItLasts)
	case req.WasLeftWaiting, errclass.IsHarmless(req.Err):
		r.clear(failed, "")
	default:
		r.add(failed, "", errors.New(apierror.From(req.Err).Message), ifItLasts)
	}
}

// notifyOfRefusal reports a mistake of the app that the log omits. Not finding something is a normal result, except
// for an event, which is then lost.
func (r *Recorder) notifyOfRefusal(operation string, verdict Verdict, e *apierror.Error) {
	losesEvent := e.HTTP == http.StatusNotFound && strings.HasPrefix(operation, "RaiseEvent")
	if verdict == Refused || losesEvent {
		r.Notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "the sidecar has refused a request (" + operation + ")", Cause: e.Message})
	}
}

// warnOfRefusals logs the refusals among the symptoms, except those in warned, and returns all of them. Single refusals
// are logged only at the level debug.
func (r *Recorder) warnOfRefusals(all []symptom.Symptom, warned map[symptom.Subject]bool) map[symptom.Subject]bool {
	current := make(map[symptom.Subject]bool)
	for _, s := range all {
		if s.Kind != symptom.Refused {
			continue
		}
		current[s.Subject] = true
		if !warned[s.Subject] {
			r.log.Warn("the API keeps refusing requests", "operation", s.Reason, "component", s.Name, "error", r.Shown(s.Error))
		}
	}
	return current
}

// explainsRefusal reports whether another symptom says more about the same requests.
func explainsRefusal(other, refused symptom.Symptom) bool {
	switch {
	case other.Kind == symptom.Saturated && other.Name == symptom.Memory:
		return strings.Contains(refused.Error, "overloaded: its memory ")
	case other.Kind == symptom.Saturated:
		return strings.Contains(refused.Error, "overloaded: the component "+other.Name+" ")
	case other.Kind == symptom.Actor:
		return strings.Contains(refused.Error, other.Error)
	case other.Kind != symptom.Component && other.Kind != symptom.Rejected:
		return false
	case refused.Name == "": // the app does not have the component that the error names
		return strings.Contains(refused.Error, other.Name)
	}
	return other.Name == refused.Name && strings.Contains(refused.Error, other.Error)
}

// explainsRequests reports whether another symptom names the component or the actor type at which requests fail.
func explainsRequests(other, requests symptom.Symptom) bool {
	switch other.Kind {
	case symptom.Component, symptom.Rejected, symptom.Saturated:
		// The requests for actors and workflows do not name their store.
		return other.Name == requests.Name || requests.Name == "" && other.Always
	case symptom.Actor:
		return strings.Contains(requests.Reason, "Actor")
	default:
		return false
	}
}
