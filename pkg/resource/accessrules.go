package resource

import (
	"github.com/hyperdapr/dapr/pkg/security"
)

// This file turns the access control of a Configuration into the policy that a sidecar applies, and that the
// CLI predicts.

// AppAccessRules describes the app that the rules protect.
type AppAccessRules struct {
	// HTTP says that the app speaks HTTP, and not gRPC.
	HTTP bool
	// Namespace is empty for "default".
	Namespace string
	// InProject says that the namespace is that of an isolated project.
	InProject bool
	// OwnCallersOnly says that only sidecars of the same user and machine can call. They all have the default
	// trust domain.
	OwnCallersOnly bool
}

// AccessPolicyOf returns the policy for an app. An error names the invalid field.
func AccessPolicyOf(control AccessControl, to AppAccessRules) (*security.Policy, error) {
	rules := security.AccessRules{
		DefaultAction: control.DefaultAction, HTTP: to.HTTP, Namespace: to.Namespace, TrustDomain: control.TrustDomain,
		InProject: to.InProject, IgnoreTrustDomains: to.OwnCallersOnly,
	}
	for _, p := range control.Policies {
		app := security.AppRules{TrustDomain: p.TrustDomain, Namespace: p.Namespace, AppID: p.AppID, DefaultAction: p.DefaultAction}
		for _, o := range p.Operations {
			app.Operations = append(app.Operations, security.OperationRule{Name: o.Name, Verbs: o.HTTPVerbs, Action: o.Action})
		}
		rules.Apps = append(rules.Apps, app)
	}
	return security.NewPolicy(rules)
}
