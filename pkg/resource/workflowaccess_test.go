package resource

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestWorkflowAccessPolicyMistakes(t *testing.T) {
	const head = "apiVersion: dapr.io/v1alpha1\nkind: WorkflowAccessPolicy\nmetadata: {name: p}\n"
	rule := func(fields string) string { return "spec:\n  rules:\n    - {" + fields + "}" }
	const callers = "callers: [{appID: a}], "
	for spec, want := range map[string]string{
		"spec: {}":          "",
		"spec: {rules: []}": "",
		rule(callers + `workflows: [{name: "o-*", operations: [get], action: allow}]`): "",
		"spec: {rule: []}":                                                        "f.yaml:4: spec.rule: unknown field; did you mean rules?",
		"spec: {rules: {}}":                                                       "f.yaml:4: spec.rules: must be a list, not a mapping",
		rule("activities: [{name: b}]"):                                           "f.yaml:6: spec.rules[0].callers: missing",
		rule("callers: [{appID: a}]"):                                             "f.yaml:6: spec.rules[0]: the rule allows nothing; add workflows or activities",
		rule(callers + "activities: [{}]"):                                        "f.yaml:6: spec.rules[0].activities[0].name: missing",
		rule(`callers: [{appID: "*"}], activities: [{name: b}]`):                  `f.yaml:6: spec.rules[0].callers[0].appID: "*" is a pattern; list the ID of each app`,
		rule(callers + `activities: [{name: "a["}]`):                              `f.yaml:6: spec.rules[0].activities[0].name: "a[" is no valid pattern`,
		rule(callers + "workflows: [{name: w}]"):                                  "f.yaml:6: spec.rules[0].workflows[0].operations: missing",
		rule(callers + "workflows: [{name: w, operations: [shedule]}]"):           `spec.rules[0].workflows[0].operations[0]: "shedule" is not one of schedule, terminate,`,
		rule(callers + "workflows: [{name: w, operations: [get], action: deny}]"): "spec.rules[0].workflows[0].action: a rule can only allow",
		rule(callers + "activities: [{name: b, unless: [{name: c}]}]"):            "spec.rules[0].activities[0].unless: unknown field in a section that restricts access",
	} {
		all, err := Parse("f.yaml", []byte(head+spec))
		require.NoError(t, err, spec)
		require.Len(t, all, 1, spec)
		if policy := Select[*WorkflowAccessPolicy](all)[0]; want == "" {
			require.Empty(t, policy.Warnings, spec)
		} else {
			require.ErrorContains(t, join(policy.Warnings), want, spec)
			require.ErrorContains(t, join(policy.Warnings), "allows nothing", spec)
			require.Empty(t, policy.Access.Rules, spec)
		}
	}
	_, err := Parse("f.yaml", []byte(head))
	require.ErrorContains(t, err, "f.yaml:1: spec: missing")
}

func TestOnlyTheRulesWithMistakesAreDropped(t *testing.T) {
	const sound, doubtful = "{callers: [{appID: a}], activities: [{name: b}]}, ", "{callers: [{appID: c}], activities: [{name: d, if: e}]}, "
	rulesOf := func(rules string) []WorkflowAccessRule {
		all, err := Parse("f.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: WorkflowAccessPolicy\nmetadata: {name: p}\nspec: {rules: ["+rules+"]}"))
		require.NoError(t, err)
		return Select[*WorkflowAccessPolicy](all)[0].Access.Rules
	}
	require.Equal(t, []WorkflowAccessRule{{Callers: []WorkflowCaller{{"a"}}, Activities: []ActivityGrant{{Name: "b"}}}}, rulesOf("3, "+doubtful+sound+doubtful))
	require.Empty(t, rulesOf(sound+strings.Repeat(doubtful, 2*maxMistakes)), "not all rules were checked")
}

func TestOperatorSendsWorkflowAccessPolicies(t *testing.T) {
	server := &operatorServer{component: sentComponent, policy: `{"metadata":{"name":"p"},"spec":{"rules":[{"callers":[{"appID":"a"}],"activities":[{"name":"b"}]}]}}`}
	o := &Operator{Client: dialOperator(t, server), Namespace: "shop"}
	policies := func() []*WorkflowAccessPolicy {
		loaded, err := o.Load(t.Context())
		require.NoError(t, err)
		return Select[*WorkflowAccessPolicy](loaded.Resources)
	}
	require.Len(t, policies(), 1)
	require.Equal(t, []WorkflowAccessRule{{Callers: []WorkflowCaller{{"a"}}, Activities: []ActivityGrant{{Name: "b"}}}}, policies()[0].Access.Rules)

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- o.Watch(ctx, func() {}) }()
	eventually.True(t, func() bool { return len(policies()) == 0 }, "the event has deleted the policy")
	cancel()
	require.NoError(t, <-ended)
}
