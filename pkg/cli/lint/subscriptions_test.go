package lint_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTargetsOfSubscriptions(t *testing.T) {
	const (
		head    = "apiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: s}\nspec:\n  pubsubname: p\n  topic: t\n  routes:\n    rules:\n      - "
		dead    = "\n  deadLetterTopic: d\n"
		problem = "s.yaml:9: spec.routes.rules[0]."
	)
	for rule, want := range map[string]string{
		`{match: event.type == "a"}` + dead:                                               "",
		"{path: /a}\n  metadata: {maxConcurrent: 5, rate: 10/s}":                          "",
		"{path: /a}\n  metadata: {maxConcurrent: 0}":                                      `s.yaml:10: spec.metadata: maxConcurrent is "0"; write a number from 1`,
		"{path: /a}\n  metadata: {rate: 10}":                                              `s.yaml:10: spec.metadata: rate: "10" is not a rate`,
		`{startWorkflow: {name: w}}`:                                                      "",
		`{invokeActor: {type: A, method: m, id: event.data.a}}` + dead:                    "",
		`{match: event.type = "a", path: /a}`:                                             problem + "match: column 12",
		`{path: /a, startWorkflow: {name: w}}`:                                            problem + "startWorkflow: a rule has only one of",
		`{raiseEvent: {name: e, id: "1"}, startWorkflow: {name: w}}`:                      problem + "raiseEvent: a rule has only one of",
		`{startWorkflow: {}}`:                                                             problem + "startWorkflow: is empty",
		`{startWorkflw: {name: w}}`:                                                       problem + "startWorkflw: unknown field; did you mean startWorkflow?",
		`{startWorkflow: {name: w, inpt: event}}`:                                         problem + "startWorkflow.inpt: unknown field; did you mean input?",
		`{startWorkflow: {id: event.id}}`:                                                 problem + "startWorkflow.name: missing",
		`{raiseEvent: {name: e, id: "1", orStart: {name: w, input: event.data}}}` + dead:  "",
		`{raiseEvent: {name: e, id: "1", orStart: {}}}`:                                   problem + "raiseEvent.orStart: is empty",
		`{raiseEvent: {name: e, id: "1", orStrt: {name: w}}}`:                             problem + "raiseEvent.orStrt: unknown field; did you mean orStart?",
		`{raiseEvent: {name: e, id: "1", orStart: {name: w, input: tenant}}}`:             problem + "raiseEvent.orStart.input: column 1",
		`{startWorkflow: {name: w, orStart: {name: w}}}`:                                  problem + "startWorkflow.orStart: only raiseEvent has it",
		`{raiseEvent: {name: e}}`:                                                         problem + "raiseEvent.id: missing",
		`{raiseEvent: {name: e, id: orderId}}`:                                            problem + `raiseEvent.id: column 1 of "orderId": undeclared reference to 'orderId'; this is a CEL`,
		"raiseEvent:\n          name: e\n          id: event.id == 'a'":                   `s.yaml:11: spec.routes.rules[0].raiseEvent.id: "event.id == 'a'" is a bool, not a string`,
		`{startWorkflow: {name: w, input: type(1)}}`:                                      problem + `startWorkflow.input: "type(1)" is a type`,
		`{invokeActor: {type: dapr.internal.a, method: m, id: event.id}}`:                 problem + "invokeActor.type: types that begin with",
		`{invokeActor: {type: A, method: remind/x, id: event.id}}`:                        problem + `invokeActor.method: "remind/x" contains "/"`,
		`{raiseEvent: {name: e, id: event.id}}`:                                           "warning: " + problem + "raiseEvent: an event on which id or input fails",
		"{startWorkflow: {name: w}}\n---\n" + component("a", "state.in-memory", "[]", ""): "warning: " + problem + "startWorkflow: the app has no state store for workflows",
		"{startWorkflow: {name: w}}\n---\n" + component("a", "state.in-memory", "[{name: actorStateStore, value: 'true'}]", ""): "",
	} {
		got := check(t, map[string]string{"s.yaml": head + rule})
		if want == "" {
			require.Empty(t, got, rule)
		} else {
			require.Equal(t, want, got[:min(len(want), len(got))], got)
		}
	}
}

func TestBroadcastSubscriptions(t *testing.T) {
	lint := func(spec, broker string) string {
		const head = "apiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: s}\nspec: {pubsubname: p, topic: t, "
		return check(t, map[string]string{"s.yaml": head + spec + "}\n---\n" + broker})
	}
	const route = "routes: {default: /a}, "
	const plain = route + "metadata: {broadcast: true}"
	memory := component("p", "pubsub.in-memory", "[]", "")
	require.Empty(t, lint(plain, memory))
	require.Empty(t, lint(route+"deadLetterTopic: d, metadata: {broadcast: false}", memory))
	for _, tt := range []struct{ spec, broker, want string }{
		{route + "metadata: {broadcast: all}", memory, `broadcast is "all"; write true or false`},
		{plain + ", deadLetterTopic: d", memory, "broadcast cannot be combined with deadLetterTopic"},
		{"routes: {rules: [{startWorkflow: {name: w}}]}, metadata: {broadcast: true}", memory, "combined with a rule for an actor or a workflow"},
		{route + "metadata: {broadcast: true, queueName: q}", memory, "combined with queueName"},
		{route + "metadata: {broadcast: true, queueType: quorum}", memory, "combined with queueType quorum"},
		{route + "metadata: {broadcast: true, singleActiveConsumer: true}", memory, "combined with singleActiveConsumer"},
		{plain, component("p", "pubsub.pulsar", "[]", ""), "pubsub.pulsar, and this broker does not support broadcast"},
		{plain, component("p", "pubsub.rabbitmq", "[{name: queueDeclareMode, value: passive}]", ""), "the component's queueDeclareMode"},
		{plain, component("p", "pubsub.rabbitmq", "[{name: exchangeKind, value: x-consistent-hash}]", ""), "the component's exchangeKind"},
		{route + "metadata: {consumerId: a}", memory, "warning: s.yaml:4: spec.metadata: the subscription has a consumerID"},
	} {
		require.Contains(t, lint(tt.spec, tt.broker), tt.want)
	}
}
