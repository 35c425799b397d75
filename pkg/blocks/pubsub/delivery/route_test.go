package delivery

import (
	"context"
	"testing"
	"testing/synctest"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types/ref"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/text/celexpr"
)

// starvedRule times out once, as on a busy machine.
type starvedRule struct {
	celexpr.Evaluator
	timedOut bool
}

func (r *starvedRule) ContextEval(ctx context.Context, variables any) (ref.Val, *cel.EvalDetails, error) {
	if r.timedOut {
		return r.Evaluator.ContextEval(ctx, variables)
	}
	r.timedOut = true
	return nil, nil, celexpr.ErrInterrupted
}

func TestRuleThatTimesOutIsEvaluatedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, Options{}, nil)
		s := subscribed(t, resource.SubscriptionSpec{Routes: resource.Routes{Rules: []resource.Rule{{Match: `event.type == "order"`, Path: "/order"}}, Default: "/other"}})
		s.RouteTable[0].Match = &starvedRule{Evaluator: s.RouteTable[0].Match}
		var paths []string
		c := l.NewConsumer(l.broker, s, func(_ context.Context, _ *subscription.Subscription, path string, _ Arrival) error {
			paths = append(paths, path)
			return nil
		})
		require.True(t, handle(t.Context(), t, c, `{"specversion":"1.0","id":"e7","type":"order"}`))
		require.Equal(t, []string{"/order"}, paths)
		require.Regexp(t, "warn.*event is sent again.*the rule event.type.*interrupted.*e7", l.log.String())
	})
}

func TestRulesThatCannotBeEvaluated(t *testing.T) {
	for _, tt := range []struct{ data, deadLetterTopic, path, reason, log string }{
		{`{"amount":"5000"}`, "dead", "", "failed", "moved to the dead-letter topic.*amount > 1000"},
		{`{}`, "dead", "/pay", "missing_field", "^$"},
		// A topic has events of several shapes.
		{`{"name":"Ada"}`, "", "/pay", "missing_field", "^$"},
		{`"a text"`, "", "/pay", "missing_field", "^$"},
		{`[1, 2]`, "", "/pay", "missing_field", "^$"},
		{`7`, "", "/pay", "missing_field", "^$"},
		{`null`, "", "/pay", "missing_field", "^$"},
	} {
		l := newLedger(t, Options{}, nil)
		l.log.Reset()
		s := subscribed(t, resource.SubscriptionSpec{DeadLetterTopic: tt.deadLetterTopic, Routes: resource.Routes{
			Rules: []resource.Rule{{Match: "event.data.amount > 1000", Path: "/approve"}}, Default: "/pay",
		}})
		called := ""
		c := l.NewConsumer(l.broker, s, func(_ context.Context, _ *subscription.Subscription, path string, _ Arrival) error {
			called = path
			return nil
		})
		require.Equal(t, "acknowledged", offer(t, c, `{"data":`+tt.data+"}", 0), tt.data)
		require.Equal(t, tt.path, called)
		require.Equal(t, tt.path == "", len(l.driver.published) == 1)
		require.InDelta(t, 1, testutil.ToFloat64(l.o.Report.Metrics.RuleErrors.WithLabelValues("pubsub", "", tt.reason, "t")), 0)
		require.Regexp(t, tt.log, l.log.String())
	}
}

func TestEventWaitsIfARuleCannotBeEvaluated(t *testing.T) {
	for _, deadLetterTopic := range []string{"", "t"} { // An event from the dead-letter topic cannot go there again.
		l := newLedger(t, Options{}, nil)
		s := subscribed(t, resource.SubscriptionSpec{Routes: resource.Routes{
			Rules: []resource.Rule{{Match: "event.data.amount > 1000", Path: "/approve"}}, Default: "/pay",
		}})
		s.DeadLetterTopic = deadLetterTopic
		c := l.NewConsumer(l.broker, s, func(context.Context, *subscription.Subscription, string, Arrival) error { return nil })
		require.Equal(t, "postponed", offer(t, c, `{"data":{"amount":"5000"}}`, 0))
		require.Empty(t, l.driver.published)
		require.Regexp(t, "warn.*until the Subscription changes.*amount > 1000", l.log.String())
	}
}
