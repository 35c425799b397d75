package lint_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLifecycleEvents(t *testing.T) {
	const (
		usual = "pubsubname: bus, topic: flows"
		again = "{startWorkflow: {name: audit}}"
		loop  = `warning: r/s.yaml:7: spec.routes.rules[0].startWorkflow: the lifecycle events of the workflow "audit" can start it again`
	)
	for _, tt := range []struct {
		name, events, settings, rules, scopes string
		noRunFile                             bool
		want                                  string
	}{
		{name: "good", events: usual},
		{name: "no component", events: "pubsubname: buss, topic: flows", want: `no file gives the app shop a pubsub component "buss", so the events would wait; did you mean bus?`},
		{name: "hidden default", events: "pubsubname: pubsub, topic: flows", want: "would wait; to use the default component, add ~/.dapr/components"},
		{name: "not allowed", events: usual, settings: "{name: allowedTopics, value: a}", noRunFile: true, want: `does not let the app publish to "flows"`},
		{name: "not in the scope", events: usual, settings: "{name: publishingScopes, value: shop=a}", want: `c.yaml:4: spec.workflow.lifecycleEvents.topic: the pubsub bus, at r/b.yaml:6, does not let the app shop`},
		{name: "protected", events: usual, settings: "{name: protectedTopics, value: flows}", want: "does not let"},
		{name: "protected for an unknown app", events: usual, settings: "{name: protectedTopics, value: flows}, {name: publishingScopes, value: shop=flows}", noRunFile: true},
		{name: "loop", events: usual, rules: again, want: loop},
		{name: "loop without a run file", events: usual, rules: again, noRunFile: true, want: loop},
		{name: "another app subscribes", events: usual, rules: again, scopes: "mail"},
		{name: "not among the workflows", events: usual + ", workflows: [order]", rules: again},
		{name: "not matched", events: usual, rules: `{match: 'event.data.workflowName == "order"', startWorkflow: {name: audit}}`},
		{name: "taken by an earlier rule", events: usual, rules: `{match: 'event.data.workflowName == "audit"', path: /a}, ` + again},
		{name: "not among the types", events: usual + ", types: [Failed]", rules: `{match: 'event.type.endsWith("completed")', startWorkflow: {name: audit}}`},
		{name: "a match of unknown fields", events: usual, rules: `{match: 'event.subject != "a"', startWorkflow: {name: audit}}`, want: loop},
		{name: "two workflows", events: usual, rules: `{match: 'event.data.workflowName == "order"', startWorkflow: {name: audit}}, {startWorkflow: {name: order}}`, want: loop},
	} {
		t.Run(tt.name, func(t *testing.T) {
			files := map[string]string{
				"c.yaml":   "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: c}\nspec: {workflow: {lifecycleEvents: {" + tt.events + "}}}\n",
				"r/b.yaml": component("bus", "pubsub.in-memory", "["+tt.settings+"]", "---\n") + component("s", "state.in-memory", `[{name: actorStateStore, value: "true"}]`, ""),
			}
			if tt.rules != "" {
				scopes := "shop"
				if tt.scopes != "" {
					scopes = tt.scopes
				}
				files["r/s.yaml"] = "apiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: s}\nspec:\n  pubsubname: bus\n  topic: flows\n  routes: {rules: [" + tt.rules + "]}\nscopes: [" + scopes + "]\n"
			}
			if !tt.noRunFile {
				files["dapr.yaml"] = "version: 1\ncommon: {resourcesPaths: [r]}\napps:\n- {appID: shop, appPort: 0, appDirPath: ., configFilePath: c.yaml, command: [a]}\n- {appID: mail, appDirPath: ., command: [a]}\n"
			}
			got := check(t, files)
			if tt.want == "" {
				assert.Empty(t, got)
			}
			assert.Contains(t, got, tt.want)
		})
	}
}
