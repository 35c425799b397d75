// Package access decides what other apps may do with the workflows and activities of this app, by the
// resources of the kind WorkflowAccessPolicy.
package access

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"sync/atomic"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// ErrDenied is the response to a call that no rule allows. It tells the caller nothing about the rules.
var ErrDenied = status.Error(codes.PermissionDenied, "access denied by workflow access policy")

// Options configure Policies. Metrics may be nil.
type Options struct {
	AppID string
	// MTLS says that callers prove their app ID with a certificate.
	MTLS    bool
	Log     *slog.Logger
	Metrics *telemetry.Metrics
}

// Policies are the policies of one app. They are safe for concurrent use. A nil *Policies allows everything.
type Policies struct {
	o               Options
	current         atomic.Pointer[rules] // nil without a policy
	allowed, denied *prometheus.CounterVec
	warned          map[string]bool // only Apply uses it
}

var (
	_ block.Applier   = (*Policies)(nil)
	_ block.Describer = (*Policies)(nil)
)

type rules struct {
	names    []string
	byCaller map[string][]resource.WorkflowAccessRule
}

// New returns Policies that allow everything until Apply finds a policy.
func New(o Options) *Policies {
	counter := func(decision string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dapr_runtime_workflow_acl_action_" + decision + "_total", Help: "Calls of other apps that the workflow access policies " + decision + ".",
		}, []string{"src_app_id", "type", "operation"})
		if o.Metrics != nil {
			o.Metrics.MustRegister(v)
		}
		return v
	}
	return &Policies{o: o, allowed: counter("allowed"), denied: counter("denied")}
}

// Apply implements block.Applier. A policy that could not be loaded counts as one without rules, because its
// author has meant to restrict access.
func (p *Policies) Apply(_ context.Context, set *resource.Settings) error {
	next := &rules{byCaller: make(map[string][]resource.WorkflowAccessRule)}
	var warnings []string
	failed := func(name string) {
		warnings = append(warnings, fmt.Sprintf("WorkflowAccessPolicy %q failed validation; other apps may do only what rules without a mistake allow", name))
	}
	for _, policy := range resource.Select[*resource.WorkflowAccessPolicy](set.Resources) {
		next.names = append(next.names, policy.Name())
		if len(policy.Warnings) > 0 {
			failed(policy.Name())
		}
		if slices.ContainsFunc(policy.Access.Rules, requiresEvents) && !set.Configuration.FeatureEnabled(signing.Feature) {
			warnings = append(warnings, fmt.Sprintf("WorkflowAccessPolicy %q has requires, which only a signed history meets; turn the feature %s on in this app and its callers",
				policy.Name(), signing.Feature))
		}
		for _, rule := range policy.Access.Rules {
			for _, caller := range rule.Callers {
				next.byCaller[caller.AppID] = append(next.byCaller[caller.AppID], rule)
			}
		}
	}
	for _, mistake := range set.Mistakes {
		if mistake.Kind == resource.KindWorkflowAccessPolicy && !slices.Contains(next.names, mistake.Name) {
			failed(cmp.Or(mistake.Name, mistake.File))
		}
	}
	switch {
	case len(next.names)+len(warnings) == 0:
		next = nil
	case !p.o.MTLS:
		warnings = append(warnings, "without mTLS, a WorkflowAccessPolicy believes the app ID that a caller names; turn mTLS on to enforce it")
	}
	p.current.Store(next)
	p.warn(warnings)
	return nil
}

// warn logs the warnings that the previous settings did not have.
func (p *Policies) warn(warnings []string) {
	now := make(map[string]bool)
	for _, text := range warnings {
		if !p.warned[text] && !now[text] {
			p.o.Log.Warn(text)
		}
		now[text] = true
	}
	p.warned = now
}

// Describe implements block.Describer.
func (p *Policies) Describe(m *runtimev1.GetMetadataResponse) {
	if r := p.current.Load(); r != nil {
		for _, name := range r.names {
			m.WorkflowAccessPolicies = append(m.WorkflowAccessPolicies, &runtimev1.MetadataWorkflowAccessPolicy{Name: name})
		}
	}
}

// Restricts reports whether the calls of an app must be checked: it is another app, and there is a policy.
func (p *Policies) Restricts(caller string) bool { return p.rulesFor(caller) != nil }

func (p *Policies) rulesFor(caller string) *rules {
	if p == nil || caller == p.o.AppID {
		return nil
	}
	return p.current.Load()
}

// Workflow returns ErrDenied unless the app caller may do an operation, such as resource.WorkflowPurge, with the workflow
// of that name. history is the one that the call has propagated. If it is nil, no grant applies that requires events.
// Workflow believes the history, so pass only one whose signatures are verified.
func (p *Policies) Workflow(caller, operation, name string, history *protos.PropagatedHistory) error {
	shows := evidence(history)
	return p.decide(caller, "workflow", operation, name, func(rule resource.WorkflowAccessRule) bool {
		return slices.ContainsFunc(rule.Workflows, func(g resource.WorkflowGrant) bool {
			return slices.Contains(g.Operations, operation) && matches(g.Name, name) && shows(g.Requires)
		})
	})
}

// Activity returns ErrDenied unless the app caller may call the activity of that name. history is as in Workflow.
func (p *Policies) Activity(caller, name string, history *protos.PropagatedHistory) error {
	shows := evidence(history)
	return p.decide(caller, "activity", resource.WorkflowSchedule, name, func(rule resource.WorkflowAccessRule) bool {
		return slices.ContainsFunc(rule.Activities, func(g resource.ActivityGrant) bool {
			return matches(g.Name, name) && (g.Requires == nil || shows(*g.Requires))
		})
	})
}

// NamesActivity reports whether the app caller may call the activity of that name with some history. It neither counts
// nor logs its response.
func (p *Policies) NamesActivity(caller, name string) bool {
	r := p.rulesFor(caller)
	return r == nil || slices.ContainsFunc(r.byCaller[caller], func(rule resource.WorkflowAccessRule) bool {
		return slices.ContainsFunc(rule.Activities, func(g resource.ActivityGrant) bool { return matches(g.Name, name) })
	})
}

func (p *Policies) decide(caller, kind, operation, name string, allows func(resource.WorkflowAccessRule) bool) error {
	r := p.rulesFor(caller)
	if r == nil {
		return nil
	}
	own, known := r.byCaller[caller]
	label := caller
	if !known && !p.o.MTLS {
		label = "" // anybody could make up app IDs, and each would be a time series
	}
	if slices.ContainsFunc(own, allows) {
		p.allowed.WithLabelValues(label, kind, operation).Inc()
		return nil
	}
	p.denied.WithLabelValues(label, kind, operation).Inc()
	p.o.Log.Warn("no WorkflowAccessPolicy allows this call of another app", "caller", caller, "operation", operation, kind, name)
	return ErrDenied
}

// matches differs from path.Match in that "*" alone also matches names with slashes.
func matches(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // package resource refuses bad patterns
	return ok || pattern == "*"
}
