package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// errRule means that the match expression of a routing rule cannot be evaluated for an event, for example because a
// field has the wrong type.
var errRule = errors.New("a rule fails on the event")

// route evaluates the subscription's routing rules, and returns the event's route. A rule that reads a missing field
// does not match. Any other error in a rule, such as comparing "5000" with 1000, fails the attempt. The metric of failing
// rules counts only an event's first attempt.
func (e *event) route(ctx context.Context, s *subscription.Subscription) (*subscription.Route, error) {
	c := e.consumer
	first := !e.routed && e.delivery != nil && e.delivery.Failures == 0
	e.routed = true
	return s.Route(ctx, e.CloudEvent, func(r *subscription.Route, err error) error {
		missing := errors.Is(err, pubsubrule.ErrMissing)
		if first {
			c.report.Metrics.RuleError(c.broker.Name, c.topic, missing)
		}
		if !missing {
			return fmt.Errorf("%w: %.200s: %w", errRule, r.MatchText, err)
		}
		e.log(slog.LevelDebug, "a rule counts as false", "rule", r.MatchText, "reason", err)
		return nil
	})
}

// targetRoute returns the event's route under the current subscription if the route leads to an actor or a workflow,
// and otherwise nil.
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

// attemptAsListed sends the event once, and guards against an app that has restarted with other programmatic
// subscriptions. After a known restart, the app is asked for its subscriptions again before the attempt.
//
// The sidecar can miss a restart, so the list is also read after a 404. If the app has moved from /orders to
// /v2/orders, the event then waits for the new route, and is not dropped.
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

// confirmListed calls refresh to update the app's list of subscriptions, and returns nil if the list still has s. Any
// error counts as an unavailable app, so the event waits and uses up no retry.
func (m *Manager) confirmListed(ctx context.Context, s *subscription.Subscription, refresh func(context.Context) error) error {
	switch err := refresh(ctx); {
	case app.NotSent(err):
		return fmt.Errorf("%w: %w", errAppUnavailable, err)
	case err != nil:
		return fmt.Errorf("%w: the app does not say whether it still has this subscription: %w", errOutdated, err)
	case !m.o.Subscriptions.Lists(s):
		return errclass.AppAway.Mark(fmt.Errorf("%w: the app has changed its subscription", errOutdated))
	}
	return nil
}
