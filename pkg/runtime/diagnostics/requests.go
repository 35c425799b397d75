package diagnostics

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// SetComponents replaces the names of the app's components. The caller must not change the map afterwards.
func (r *Recorder) SetComponents(names map[string]bool) {
	r.components.Store(&names)
	r.forgetMissing(func(s symptom.Subject, _ time.Time) bool { return s.Kind == symptom.Component && names[s.Name] })
}

func (r *Recorder) isComponent(name string) bool {
	known := r.components.Load()
	return known != nil && (*known)[name]
}

// Refusing reports whether recording an accepted request can have an effect.
func (r *Recorder) Refusing() bool { return r != nil && r.refusing.Load() > 0 }

// RecordRequest notes how a request to the API has ended. operation must come from a fixed set. component is what the
// request names, and counts only if the app has such a component, so callers cannot create subjects. err is nil for a
// success. relayed is true for service invocation, whose statuses come from another app.
func (r *Recorder) RecordRequest(operation, component string, err error, relayed bool) {
	if r == nil {
		return
	}
	if !r.isComponent(component) {
		component = ""
	}
	s := symptom.Subject{Kind: symptom.Refused, Name: component, Reason: operation}
	verdict := VerdictOf(err, relayed)
	if err != nil && r.Notifies() {
		r.notifyOfRefusal(operation, verdict, apierror.From(err))
	}
	switch verdict {
	case Accepted:
		r.clear(s, "")
	case Refused:
		s.Name = strings.Clone(component) // the subject must not keep the request in memory
		r.add(s, "", errors.New(apierror.From(err).Message), ifItLasts)
	case Unknown:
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
