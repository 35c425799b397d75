package subscription

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/text/celexpr"
)

// Route sends matching events to a path of the app, or to a target: an actor or a workflow.
type Route struct {
	pubsubrule.Rule
	MatchText string
	// Path is the path in the app. For a route to an actor or a workflow, Path describes that destination for the user.
	Path string
}

// ErrNoRoute means that the event matches no rule and there is no default.
var ErrNoRoute = events.Drop(events.NoRoute, "no rule matches the event, and the subscription has no default route")

// Route returns the first route that matches the event. failed is called for each rule that cannot be evaluated, and
// that rule counts as false unless failed returns an error. A rule that times out is always an error, because a busy
// machine must not change an event's route.
func (s *Subscription) Route(ctx context.Context, e *envelope.CloudEvent, failed func(*Route, error) error) (*Route, error) {
	for i := range s.RouteTable {
		r := &s.RouteTable[i]
		if r.Match == nil {
			return r, nil
		}
		seen := e
		if r.Target != nil {
			seen = e.ForTargets()
		}
		fields, err := seen.Decoded()
		if err != nil {
			return nil, err
		}
		matches, err := r.Matches(ctx, fields)
		if errors.Is(err, celexpr.ErrInterrupted) {
			return nil, fmt.Errorf("the rule %.200s: %w", r.MatchText, err)
		}
		if err != nil {
			err = failed(r, err)
		}
		if matches || err != nil {
			return r, err
		}
	}
	return nil, ErrNoRoute
}

// HasTargets reports whether any route of the subscription leads to an actor or a workflow.
func (s *Subscription) HasTargets() bool {
	return slices.ContainsFunc(s.RouteTable, func(r Route) bool { return r.Target != nil })
}

// OnlyTargets reports whether all routes lead to actors or workflows, so that the subscription needs no app port.
func (s *Subscription) OnlyTargets() bool {
	return s.HasTargets() && !slices.ContainsFunc(s.RouteTable, func(r Route) bool { return r.Target == nil })
}

// RoutesLike reports whether both subscriptions send each event to the same path and dead-letter topic.
func (s *Subscription) RoutesLike(other *Subscription) bool {
	return slices.EqualFunc(s.Routes.Rules, other.Routes.Rules, sameRule) &&
		s.Routes.Default == other.Routes.Default &&
		s.DeadLetterTopic == other.DeadLetterTopic
}

func sameRule(a, b resource.Rule) bool { return reflect.DeepEqual(a, b) }
