package resiliency

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/svid"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Rules are the policies that the user has declared in resources of the kind Resiliency. They
// live as long as the sidecar, so that a circuit breaker keeps its state when other policies
// change. A nil *Rules has no policies. It is safe for concurrent use.
type Rules struct {
	// Hooks is nil outside "dapr test". A test run shortens the pauses of declared retries, and injects faults into the
	// calls of components. Set it before the rules are used.
	Hooks testhooks.Hooks
	// Identity is attached to the context of each call of a component. It is nil if the sidecar has no certificate.
	// Set it before the rules are used.
	Identity *svid.Source
	// Symptoms gets the results of the calls of components and of the events of bindings. It may be nil. Set it before
	// the rules are used.
	Symptoms *diagnostics.Recorder
	// Load has the queues of the components. It may be nil. Set it before the rules are used.
	Load *admission.Load

	log     *slog.Logger
	metrics *metrics
	current atomic.Pointer[declared] // nil without resources
	applied []*resource.Resiliency   // what current was made of

	mu       sync.Mutex
	breakers map[breakerKey]*Breaker
}

// Target is what a policy applies to.
type Target struct {
	kind string // "App", "Actor", or the building block of a component, such as "Statestore"
	name string
	// direction is "Inbound" or "Outbound" for a component.
	direction string
}

// ToApp is the target for calls of another app or of an HTTP endpoint.
func ToApp(id string) Target { return Target{kind: "App", name: id} }

// ToComponent is the target for calls of a component. The category is the first part of its
// type.
func ToComponent(category, name string) Target { return Target{kinds[category], name, "Outbound"} }

// FromComponent is the target for events that a component passes to the app.
func FromComponent(category, name string) Target { return Target{kinds[category], name, "Inbound"} }

// kinds are the names of building blocks in the names of default policies.
var kinds = map[string]string{
	"state": "Statestore", "pubsub": "Pubsub", "bindings": "Binding", "secretstores": "Secretstore",
	"configuration": "Configuration", "lock": "Lock", "binarystore": "Binarystore", "search": "Search", "vector": "Vector",
}

// scopes returns the middle parts of the names of default policies for the target, the most
// specific one first. The policy DefaultAppRetryPolicy has the scope App.
func (t Target) scopes() []string {
	if t.direction == "" {
		return []string{t.kind, ""}
	}
	return []string{t.kind + "Component" + t.direction, t.kind + "Component", "Component" + t.direction, "Component", ""}
}

// Policies are the declared policies for one target.
type Policies struct {
	// Timeout is how long one attempt may take. 0 means that the user has set no time-out.
	Timeout time.Duration
	// Retry is nil if the user has set no retry policy.
	Retry *Policy
	// Recovery is told when a call succeeds. It is nil without Retry.
	Recovery *Recovery
	// BuiltIn replaces the built-in retries for sidecars that cannot be reached. Nil means that
	// these apply.
	BuiltIn *Policy
	// Breaker is nil if the user has set no circuit breaker.
	Breaker *Breaker

	// matching is the declared Retry. It stays when a caller narrows Retry for one call.
	matching *Policy
	// byActor is set in place of Breaker if each actor has its own.
	byActor *breakerCache
}

// declared are the merged resources. They never change.
type declared struct {
	timeouts map[string]time.Duration
	retries  map[string]*Policy
	breakers map[string]breakerSettings
	// apps, actors and components are the targets that the resources name.
	apps       map[string]resource.AppTarget
	actors     map[string]resource.ActorTarget
	components map[string]resource.ComponentTarget

	// The policies of the targets that were used. Others has those that only the default
	// policies apply to. Callers choose their names, so their number is limited.
	named, others telemetry.Cache[Target, *Policies]
}

// NewRules returns Rules without policies. namespace is where the app runs.
func NewRules(namespace string, reg *telemetry.Metrics, log *slog.Logger) *Rules {
	return &Rules{log: log, metrics: newMetrics(namespace, reg), breakers: make(map[breakerKey]*Breaker)}
}

// Admission returns Load, or nil for nil Rules.
func (r *Rules) Admission() *admission.Load {
	if r == nil {
		return nil
	}
	return r.Load
}

// For returns the policies for the target, or nil if there are none.
func (r *Rules) For(t Target) *Policies {
	if r == nil {
		return nil
	}
	d := r.current.Load()
	if d == nil || t.kind == actorKind && reservedactor.Is(t.name) { // workflows have their own retries
		return nil
	}
	names, named := d.names(t)
	cache := &d.others
	if named {
		cache = &d.named
	}
	return cache.Get(t, func(t Target) *Policies { return r.choose(d, t, names) })
}

// names returns what the resources say about the target.
func (d *declared) names(t Target) (names resource.PolicyNames, named bool) {
	if t.kind == actorKind {
		actor, named := d.actors[t.name]
		return actor.PolicyNames, named
	}
	if t.direction == "" {
		app, named := d.apps[t.name]
		return app.PolicyNames, named
	}
	component, named := d.components[t.name]
	if t.direction == "Inbound" {
		return component.Inbound, named
	}
	return component.Outbound, named
}

// CheckResource returns an error if the resource is a Resiliency with a mistake.
func (r *Rules) CheckResource(res resource.Resource) *resource.Error {
	declared, ok := res.(*resource.Resiliency)
	if !ok {
		return nil
	}
	problem := func(field string, err error) *resource.Error {
		at := declared.At(field)
		return &resource.Error{File: at.File, Line: at.Line, Kind: declared.Kind, Name: declared.Name(), Field: field, Message: err.Error()}
	}
	for name, retry := range declared.Spec.Policies.Retries {
		if _, field, err := newRetry(retry); err != nil {
			return problem("spec.policies.retries."+name+"."+field, err)
		}
	}
	for name, breaker := range declared.Spec.Policies.CircuitBreakers {
		if _, err := newTrip(breaker.Trip); err != nil {
			return problem("spec.policies.circuitBreakers."+name+".trip", err)
		}
	}
	return nil
}

// Apply replaces the policies by those of the resources, which CheckResource has accepted.
func (r *Rules) Apply(_ context.Context, set *resource.Settings) error {
	all := resource.Select[*resource.Resiliency](set.Resources)
	if reflect.DeepEqual(all, r.applied) {
		return nil // other resources have changed
	}
	r.applied = all
	if len(all) == 0 {
		r.current.Store(nil)
		return nil
	}
	d := &declared{
		timeouts: make(map[string]time.Duration), retries: make(map[string]*Policy), breakers: make(map[string]breakerSettings),
		apps: make(map[string]resource.AppTarget), components: make(map[string]resource.ComponentTarget),
		actors: make(map[string]resource.ActorTarget),
	}
	for _, res := range all {
		r.metrics.loaded.WithLabelValues(res.Name(), r.metrics.namespace).Inc()
		r.log.Info("Resiliency loaded: " + res.Name())
		policies := res.Spec.Policies
		for name, timeout := range policies.Timeouts {
			d.timeouts[name] = time.Duration(timeout)
		}
		for name, retry := range policies.Retries {
			p, _, _ := newRetry(retry) // CheckResource reports the error
			p.Name = name
			d.retries[name] = &p
		}
		for name, breaker := range policies.CircuitBreakers {
			d.breakers[name] = newBreakerSettings(res.Name(), name, breaker)
		}
	}
	for _, res := range all {
		targets := res.Spec.Targets
		maps.Copy(d.apps, targets.Apps)
		maps.Copy(d.components, targets.Components)
		maps.Copy(d.actors, targets.Actors)
	}
	for _, mistake := range resource.CheckPolicyNames(all) {
		r.log.Warn(fmt.Sprintf("Resiliency %s: %s: %s", mistake.Name, mistake.Field, mistake.Message))
	}
	r.current.Store(d)
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.breakers, func(k breakerKey, _ *Breaker) bool { return d.breakers[k.settings.name] != k.settings })
	return nil
}

// choose returns the policies for a target: those with the given names, or the most specific
// default ones.
func (r *Rules) choose(d *declared, t Target, names resource.PolicyNames) *Policies {
	p := &Policies{Timeout: find(d.timeouts, names.Timeout, t, "TimeoutPolicy"), Retry: find(d.retries, names.Retry, t, "RetryPolicy")}
	if settings := find(d.breakers, names.CircuitBreaker, t, "CircuitBreakerPolicy"); settings != (breakerSettings{}) {
		key := breakerKey{target: t, settings: settings}
		if t.kind == "App" {
			key.methods = cmp.Or(max(d.apps[t.name].CircuitBreakerCacheSize, 0), methodBreakers)
		}
		if p.byActor = r.perActor(d, key); p.byActor == nil {
			p.Breaker = r.breaker(key)
		}
	}
	if p.Retry != nil {
		p.matching = p.Retry
		p.Recovery = &Recovery{log: r.log, target: t.operation()}
		retry := *p.Retry
		retry.OnRetry = p.Recovery.retry
		if r.Hooks != nil {
			retry.Wait = quick(retry.Wait, p.Breaker)
		}
		p.Retry = &retry
	}
	switch t.kind {
	case "App":
		p.BuiltIn = d.builtIn(names, serviceRetries)
	case actorKind:
		p.BuiltIn = d.builtIn(names, actorRetries)
	}
	if *p == (Policies{}) {
		return nil
	}
	return p
}

// builtIn returns what replaces the built-in retries with the name. Retries that the user has chosen for this
// target replace them completely. Default ones do not, because the built-in ones are for other failures.
func (d *declared) builtIn(names resource.PolicyNames, name string) *Policy {
	if d.retries[names.Retry] != nil {
		return new(Policy)
	}
	declared := d.retries[name]
	if declared == nil {
		return nil
	}
	p := *declared
	if p.MaxRetries >= 0 {
		p.MaxRetries = max(p.MaxRetries, leastServiceRetries)
	}
	return &p
}

func find[P any](policies map[string]P, name string, t Target, suffix string) P {
	if p, ok := policies[name]; ok {
		return p
	}
	for _, scope := range t.scopes() {
		if p, ok := policies["Default"+scope+suffix]; ok {
			return p
		}
	}
	return *new(P)
}

// label is the name of the target in logs and metrics.
func (t Target) label() string { return strings.ToLower(t.kind) + "_" + t.name }

// flow is the direction of the target in metrics.
func (t Target) flow() string { return strings.ToLower(cmp.Or(t.direction, "Outbound")) }
