package pubsub

import (
	"context"
	"errors"
	"slices"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
)

// CheckResource returns an error if the resource is a Subscription with a rule that is
// not valid.
func (b *Block) CheckResource(r resource.Resource) *resource.Error {
	s, ok := r.(*resource.Subscription)
	if !ok {
		return nil
	}
	_, err := subscription.New(s.Spec, subscription.Declared)
	wrong, ok := errors.AsType[*subscription.FieldError](err)
	if !ok {
		return nil
	}
	at := s.At(wrong.Field)
	return &resource.Error{File: at.File, Line: at.Line, Kind: s.Kind, Name: s.Name(), Field: wrong.Field, Message: wrong.Message}
}

// Apply replaces the declared subscriptions.
func (b *Block) Apply(_ context.Context, set *resource.Settings) error {
	var declared []*subscription.Subscription
	for _, r := range resource.Select[*resource.Subscription](set.Resources) {
		s, err := subscription.New(r.Spec, subscription.Declared)
		if err != nil {
			return err // CheckResource has removed the subscriptions with a mistake
		}
		s.Source = r.Source.String()
		s.Unscoped = len(r.Scopes) == 0
		declared = append(declared, s)
	}
	b.subscriptions.SetDeclared(declared)
	b.awaitTargets(declared)
	b.ignored.setBrokers(set)
	b.warnIgnored()
	return nil
}

// Subscriptions describes all subscriptions for the metadata API.
func (b *Block) Subscriptions() []*runtimev1.PubsubSubscription {
	return b.subscriptions.Describe()
}

// Describe adds the subscriptions to the metadata, with the reasons of those that cannot receive events.
func (b *Block) Describe(res *runtimev1.GetMetadataResponse) {
	res.Subscriptions = b.Subscriptions()
	b.delivery.Describe(res)
}

// Targets returns the actor types that the rules of subscriptions call, and the workflows that the rules start. Each
// name maps to one of the topics that lead to it.
func (b *Block) Targets() (actors, workflows map[string]string) {
	actors, workflows = make(map[string]string), make(map[string]string)
	for _, s := range b.subscriptions.Effective() {
		for _, r := range s.RouteTable {
			switch {
			case r.Target == nil:
			case r.Target.Kind == pubsubrule.InvokeActor:
				actors[r.Target.Name] = s.Topic
			case r.Target.Kind == pubsubrule.StartWorkflow:
				workflows[r.Target.Name] = s.Topic
			case r.OrStart != "":
				workflows[r.OrStart] = s.Topic
			}
		}
	}
	return actors, workflows
}

// WorkflowEventsSince returns since when all subscriptions that start or signal workflows have been receiving. Without
// such subscriptions, latest is the zero time. ok is false while one of the subscriptions should receive but does not.
func (b *Block) WorkflowEventsSince() (latest time.Time, ok bool) {
	reachesWorkflows := func(r subscription.Route) bool { return r.Target != nil && r.Target.Kind != pubsubrule.InvokeActor }
	for _, s := range b.subscriptions.Effective() {
		if !slices.ContainsFunc(s.RouteTable, reachesWorkflows) {
			continue
		}
		since := b.delivery.ReceivingSince(s.TopicName())
		if since.IsZero() && b.whyIdle(s) == "" {
			return time.Time{}, false
		}
		if since.After(latest) {
			latest = since
		}
	}
	return latest, true
}
