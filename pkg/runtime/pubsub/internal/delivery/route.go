package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/hyperdapr/dapr/pkg/internal/observability/symptom"
	"github.com/hyperdapr/dapr/pkg/internal/pubsub/eventrule"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/subscription"
)

// errRule means that the match of a rule cannot be evaluated for an event, such as for a field of the wrong type.
var errRule = errors.New("a rule fails on the event")

// route returns the route for an attempt. A rule that reads a missing field is false. A rule that fails otherwise, such
// as by comparing "5000" with 1000, fails the attempt if the event can become a dead letter, and is else false with a
// warning. Only an event's first attempt counts a failing rule and warns.
func (e *event) route(ctx context.Context, s *subscription.Subscription) (*subscription.Route, error) {
	c := e.consumer
	first := !e.routed && e.delivery != nil && e.delivery.Failures == 0
	e.routed = true
	return s.Route(ctx, e.CloudEvent, func(r *subscription.Route, err error) error {
		missing := errors.Is(err, eventrule.ErrMissing)
		if first {
			c.report.Metrics.RuleError(c.broker.Name, c.topic, missing)
		}
		switch {
		case missing:
			e.log(slog.LevelDebug, "a rule counts as false", "rule", r.MatchText, "reason", err)
		case s.TakesUnwanted(e.Topic):
			return fmt.Errorf("%w: %.200s: %w", errRule, r.MatchText, err)
		case first:
			c.report.Symptoms.Broken(symptom.Subject{Kind: symptom.Rule, Name: c.broker.Name, Topic: c.topic}, "", fmt.Errorf("%.200s: %w", r.MatchText, err))
			e.warn("a rule fails on an event, and counts as false: check the types of its fields, or give the subscription a deadLetterTopic", "rule", r.MatchText, "error", err)
		}
		return nil
	})
}

// targetRoute returns the event's route under the current subscription if the route leads to an actor or a workflow, and
// otherwise nil.
func (e *event) targetRoute() *subscription.Route {
	s := e.consumer.current.Load()
	if !s.HasTargets() {
		return nil
	}
	r, err := s.Route(context.Background(), e.CloudEvent, func(*subscription.Route, error) error { return nil })
	if err != nil || r.Target == nil {
		return nil
	}
	return r
}

// attemptAsListed is attempt for an app that may have restarted with other routes. After a known restart, the app's list
// of subscriptions is read again before the attempt.
//
// The sidecar can miss a restart, so the list is also read after a 404. If the app has moved from /orders to /v2/orders,
// the event then waits for the new route, and is not dropped.
func (e *event) attemptAsListed(ctx context.Context, s *subscription.Subscription) error {
	m := e.consumer.manager
	listedByRecipient := s.Type == subscription.Programmatic && e.recipient == ownApp{} && !s.OnlyTargets()
	if m.o.Listing == nil || !listedByRecipient {
		return e.attempt(ctx, s)
	}
	if err := m.confirmListed(ctx, s, m.o.Listing.RefreshIfRestarted); err != nil {
		return err
	}
	err := e.attempt(ctx, s)
	if errors.Is(err, errRouteNotFound) {
		return cmp.Or(m.confirmListed(ctx, s, m.o.Listing.Refresh), err)
	}
	return err
}

// confirmListed returns nil if the app still lists the subscription after refresh. Each error satisfies AppUnavailable,
// and so uses up no retry.
func (m *Manager) confirmListed(ctx context.Context, s *subscription.Subscription, refresh func(context.Context) error) error {
	switch err := refresh(ctx); {
	case app.NotSent(err):
		return fmt.Errorf("%w: %w", errAppUnavailable, err)
	case err != nil:
		return fmt.Errorf("%w: the app does not say whether it still has this subscription: %w", errOutdated, err)
	case !m.o.Subscriptions.Lists(s):
		return fmt.Errorf("%w: the app has changed its subscription", errOutdated)
	}
	return nil
}
