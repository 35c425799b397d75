package resource

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Resiliency declares timeouts, retries and circuit breakers, and the calls they apply to.
type Resiliency struct {
	Header
	Spec ResiliencySpec `json:"spec"`
}

// ResiliencySpec is the spec of a Resiliency.
type ResiliencySpec struct {
	Policies Policies `json:"policies,omitzero"`
	Targets  Targets  `json:"targets,omitzero"`
}

// Policies holds the policies by name.
type Policies struct {
	// Timeouts limit the duration of one attempt.
	Timeouts map[string]Duration `json:"timeouts,omitempty"`
	// Retries are the retry policies for failed calls.
	Retries map[string]Retry `json:"retries,omitempty"`
	// CircuitBreakers stop calls to a target that keeps failing.
	CircuitBreakers map[string]CircuitBreaker `json:"circuitBreakers,omitempty"`
}

// Retry says how often a failed call is repeated, and after which pauses.
type Retry struct {
	// Policy is either constant or exponential.
	Policy string `json:"policy"`
	// Duration is the delay between attempts with the constant policy. Default: 5s.
	Duration *Duration `json:"duration,omitempty"`
	// MaxInterval limits the backoff of the exponential policy. Default: 60s.
	MaxInterval *Duration `json:"maxInterval,omitempty"`
	// MaxRetries is the maximum number of retries. -1 means no limit. Default: -1.
	MaxRetries *int          `json:"maxRetries,omitempty"`
	Matching   RetryMatching `json:"matching,omitzero"`
}

// RetryMatching limits retries to some status codes, such as "500-599,429".
type RetryMatching struct {
	// HTTPStatusCodes are the HTTP status codes to retry. Default: all.
	HTTPStatusCodes string `json:"httpStatusCodes,omitempty"`
	// GRPCStatusCodes are the gRPC status codes to retry. Default: all.
	GRPCStatusCodes string `json:"gRPCStatusCodes,omitempty"`
}

// CircuitBreaker stops calls to a target that keeps failing.
type CircuitBreaker struct {
	// MaxRequests is how many calls pass while the breaker is half open. Default: 1.
	MaxRequests int `json:"maxRequests,omitempty"`
	// Interval is the time after which the counts are reset. Default: never.
	Interval Duration `json:"interval,omitempty"`
	// Timeout is the time after which an open breaker becomes half open. Default:
	// 60s.
	Timeout *Duration `json:"timeout,omitempty"`
	// Trip is a CEL expression that opens the breaker when it is true. Default:
	// consecutiveFailures > 5.
	Trip string `json:"trip,omitempty"`
}

// Targets says which policies apply to which calls.
type Targets struct {
	// Apps has app IDs and names of HTTP endpoints as its keys.
	Apps map[string]AppTarget `json:"apps,omitempty"`
	// Actors has actor types as its keys.
	Actors map[string]ActorTarget `json:"actors,omitempty"`
	// Components has component names as its keys.
	Components map[string]ComponentTarget `json:"components,omitempty"`
}

// PolicyNames refers to policies by their names.
type PolicyNames struct {
	// Timeout is the name of a timeout policy.
	Timeout string `json:"timeout,omitempty"`
	// Retry is the name of a retry policy.
	Retry string `json:"retry,omitempty"`
	// CircuitBreaker is the name of a circuit breaker.
	CircuitBreaker string `json:"circuitBreaker,omitempty"`
}

// AppTarget holds the policies for calls to an app.
type AppTarget struct {
	PolicyNames
	// CircuitBreakerCacheSize is how many methods have their own circuit breaker. Default: 100.
	CircuitBreakerCacheSize int `json:"circuitBreakerCacheSize,omitempty"`
}

// ActorTarget holds the policies for calls to actors of one type.
type ActorTarget struct {
	PolicyNames
	// CircuitBreakerScope chooses which actors share a circuit breaker. With "type", all actors of the type
	// share one. With "id" or "both", each actor has its own. Default: type.
	CircuitBreakerScope string `json:"circuitBreakerScope,omitempty"`
	// CircuitBreakerCacheSize is how many actor IDs have their own circuit breaker.
	// Default: 5000.
	CircuitBreakerCacheSize int `json:"circuitBreakerCacheSize,omitempty"`
}

// ComponentTarget holds the policies for calls to and from a component.
type ComponentTarget struct {
	// Inbound applies to calls from the component to the app.
	Inbound PolicyNames `json:"inbound,omitzero"`
	// Outbound applies to calls from the sidecar to the component.
	Outbound PolicyNames `json:"outbound,omitzero"`
}

func (r *Resiliency) validate(d *decoder) {
	for name, retry := range r.Spec.Policies.Retries {
		d.oneOf("spec.policies.retries."+name+".policy", retry.Policy, "constant", "exponential")
	}
	for name, actor := range r.Spec.Targets.Actors {
		d.oneOf("spec.targets.actors."+name+".circuitBreakerScope", actor.CircuitBreakerScope, "type", "id", "both")
	}
}

// CheckPolicyNames returns the policies that targets name although no resource has them. The targets of one
// resource can use the policies of another.
func CheckPolicyNames(all []*Resiliency) []*Error {
	var timeouts, retries, breakers []string
	for _, r := range all {
		timeouts = slices.AppendSeq(timeouts, maps.Keys(r.Spec.Policies.Timeouts))
		retries = slices.AppendSeq(retries, maps.Keys(r.Spec.Policies.Retries))
		breakers = slices.AppendSeq(breakers, maps.Keys(r.Spec.Policies.CircuitBreakers))
	}
	var mistakes []*Error
	for _, r := range all {
		check := func(target, field, name string, known []string) {
			if name == "" || slices.Contains(known, name) {
				return
			}
			field = "spec.targets." + target + "." + field
			at := r.At(field)
			mistakes = append(mistakes, &Error{
				File: at.File, Line: at.Line, Kind: r.Kind, Name: r.Name(), Field: field, Harmless: true,
				Message: fmt.Sprintf("there is no policy %q%s", name, nearest.Hint(name, known)),
			})
		}
		checkAll := func(target string, names PolicyNames) {
			check(target, "timeout", names.Timeout, timeouts)
			check(target, "retry", names.Retry, retries)
			check(target, "circuitBreaker", names.CircuitBreaker, breakers)
		}
		for id, app := range r.Spec.Targets.Apps {
			checkAll("apps."+id, app.PolicyNames)
		}
		for name, actor := range r.Spec.Targets.Actors {
			checkAll("actors."+name, actor.PolicyNames)
		}
		for name, component := range r.Spec.Targets.Components {
			checkAll("components."+name+".outbound", component.Outbound)
			checkAll("components."+name+".inbound", component.Inbound)
		}
	}
	return mistakes
}
