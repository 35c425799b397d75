package resourcecheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

const signingFeature = "WorkflowHistorySigning"

// lacksMTLS reports whether the sidecars that use a resource run without mTLS. config is their Configuration, or nil.
func (c *checker) lacksMTLS(h *resource.Header, config *resource.Configuration) bool {
	if c.Sidecar != nil {
		return !c.Sidecar.MTLS
	}
	enabled := config != nil && config.Spec.MTLS.Enabled && config.Has("spec.mtls.enabled")
	return !enabled && !c.ForCluster(h)
}

func (c *checker) howToEnableMTLS(h *resource.Header) string {
	switch {
	case c.Sidecar == nil:
		return "outside Kubernetes, set spec.mtls.enabled to true in the Configuration of each app"
	case c.ForCluster(h):
		return "set the chart's value global.mtls.enabled to true"
	}
	return `set spec.mtls.enabled to true in the Configuration of each app, and start them with "dapr run", or with daprd --enable-mtls`
}

// checkCallersAreKnown warns of access policies that a caller can evade, because only a certificate proves its ID.
func (c *checker) checkCallersAreKnown(config *resource.Configuration) {
	control := config.Spec.AccessControl
	if len(control.Policies) == 0 || !c.lacksMTLS(config.Head(), config) {
		return
	}
	c.warning(config.Head(), "spec.accessControl.policies", `without mTLS, a caller can name any app ID, so outside "dapr run" these policies can only deny: %s`,
		c.howToEnableMTLS(config.Head()))
}

// checkOperations reports the operations that have less effect than it seems. If nothing says which protocol the app
// speaks, any httpVerb is a sign of HTTP.
func (c *checker) checkOperations(config *resource.Configuration) {
	control := config.Spec.AccessControl
	hasVerbs := slices.ContainsFunc(control.Policies, func(p resource.AccessPolicy) bool {
		return slices.ContainsFunc(p.Operations, func(o resource.AccessOperation) bool { return len(o.HTTPVerbs) > 0 })
	})
	for _, app := range c.readersOf(config.Head()) {
		isHTTP := !app.speaksGRPC()
		if app.Protocol == "" {
			isHTTP = hasVerbs
		}
		policy, err := resource.AccessPolicyOf(control, resource.AppAccessRules{HTTP: isHTTP})
		if err != nil {
			c.problem(config.Head(), "spec.accessControl", "%v", err)
			continue
		}
		for _, text := range policy.Warnings() {
			field, message, _ := strings.Cut(text, " ")
			c.warning(config.Head(), "spec."+field, "%s", message)
		}
	}
}

// configurationsOf returns the Configurations that an app may use. It returns one nil for an app of a run file that has
// none, and nothing if only a part of the files is checked.
func (c *checker) configurationsOf(app *App) []*resource.Configuration {
	all := slices.DeleteFunc(resource.Select[*resource.Configuration](c.Resources), func(config *resource.Configuration) bool { return !app.Loads(config.Head()) })
	if len(all) == 0 && slices.Contains(c.Apps, app) {
		return []*resource.Configuration{nil}
	}
	return all
}

// lacksInEvery reports whether some app that loads a resource has no Configuration for which has is true.
func (c *checker) lacksInEvery(h *resource.Header, has func(*resource.Configuration) bool) bool {
	return slices.ContainsFunc(c.readersOf(h), func(app *App) bool {
		configs := c.configurationsOf(app)
		return len(configs) > 0 && !slices.ContainsFunc(configs, has)
	})
}

func (c *checker) checkWorkflowCallersAreKnown(policy *resource.WorkflowAccessPolicy) {
	h := policy.Head()
	if c.lacksInEvery(h, func(config *resource.Configuration) bool { return !c.lacksMTLS(h, config) }) {
		c.warning(h, "spec.rules", "without mTLS, the sidecar believes the app ID that a caller names: %s", c.howToEnableMTLS(h))
	}
}

func (c *checker) checkRequiredEvents(policy *resource.WorkflowAccessPolicy) {
	signs := func(config *resource.Configuration) bool {
		return config != nil && config.FeatureEnabled(signingFeature)
	}
	for i, rule := range policy.Access.Rules {
		ofWorkflow := slices.ContainsFunc(rule.Workflows, func(g resource.WorkflowGrant) bool { return len(g.Requires) > 0 })
		ofActivity := slices.ContainsFunc(rule.Activities, func(g resource.ActivityGrant) bool { return g.Requires != nil && len(*g.Requires) > 0 })
		hasRequires := ofWorkflow || ofActivity
		if hasRequires && c.lacksInEvery(policy.Head(), signs) {
			c.warning(policy.Head(), fmt.Sprintf("spec.rules[%d]", i), "has requires, which only a signed history meets: turn the feature %s on in this app and its callers", signingFeature)
		}
	}
}

func (c *checker) checkSigning(config *resource.Configuration) {
	if config.FeatureEnabled(signingFeature) && c.lacksMTLS(config.Head(), config) {
		c.warning(config.Head(), "spec.features", "without mTLS, %s has no certificate to sign with, so no workflow runs: %s", signingFeature, c.howToEnableMTLS(config.Head()))
	}
}

func (c *checker) checkSecretScopes(config *resource.Configuration) {
	for i, scope := range config.Spec.Secrets.Scopes {
		if scope.StoreName != "kubernetes" {
			c.checkComponentName(config.Head(), fmt.Sprintf("spec.secrets.scopes[%d].storeName", i), "secretstores", scope.StoreName, "this restricts nothing")
		}
	}
}

// checkDeniedTypes warns of a misspelled type. Any other unknown one may be that of a pluggable component.
func (c *checker) checkDeniedTypes(config *resource.Configuration) {
	for i, denied := range config.Spec.Components.Deny {
		typ, _, _ := strings.Cut(denied, "/")
		if catalog.Find(typ, "") != nil {
			continue
		}
		if likely := catalog.Unknown(typ, "").Likely; likely != "" && likely != typ {
			c.warning(config.Head(), fmt.Sprintf("spec.components.deny[%d]", i), "there is no type %.200q, so this denies nothing; did you mean %s?", typ, likely)
		}
	}
}
