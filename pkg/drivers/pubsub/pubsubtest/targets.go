package pubsubtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// fakeTargets stands for the actors and workflows of a sidecar. The first call for each event takes effect, but fails.
type fakeTargets struct {
	events.Workflows

	mu sync.Mutex
	// effects has what has happened, by the name under which a workflow would recognize a repetition.
	effects map[string]string
	// done has the names of the effects that were confirmed.
	done map[string]bool
	// misses counts the events for an instance that does not exist.
	misses int
}

func (f *fakeTargets) record(name, effect string, firstError error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, repeated := f.effects[name]
	f.effects[name] = effect
	if !repeated {
		return firstError
	}
	f.done[name] = true
	return nil
}

// Start implements events.Routes.
func (f *fakeTargets) Start(_ context.Context, s events.Start) error {
	return f.record(s.InstanceID, fmt.Sprintf("start %s %s", s.Workflow, s.Input), events.ErrUnavailable)
}

// Raise implements events.Routes.
func (f *fakeTargets) Raise(_ context.Context, e events.Event) error {
	f.mu.Lock()
	exists := f.done[e.InstanceID]
	if !exists {
		f.misses++
	}
	f.mu.Unlock()
	if !exists {
		return events.ErrNoInstance
	}
	return f.record(e.Key, fmt.Sprintf("raise %s %s %s", e.Name, e.InstanceID, e.Input), events.ErrNoInstance)
}

// Invoke implements events.Routes.
func (f *fakeTargets) Invoke(_ context.Context, c events.Call) error {
	if c.ID == "broken" {
		return errors.New("the method has failed")
	}
	return f.record(c.Type+c.ID, fmt.Sprintf("call %s %s %s %s", c.Type, c.ID, c.Method, c.Input), events.ErrUnavailable)
}

func (f *fakeTargets) await(t *testing.T, what string, reached func() bool) {
	t.Helper()
	within(t, patience, what, func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return reached()
	})
}

// targets uses an app without a port, whose subscription has a dead-letter topic and no declared retries.
func (b *Broker) targets(t *testing.T) {
	fake := &fakeTargets{effects: make(map[string]string), done: make(map[string]bool)}
	a := newFixture()
	a.targets = fake
	a.open(t, app.Options{}, "targets", b.Component, "",
		resource.SubscriptionSpec{PubsubName: "pubsub", Topic: "targets", DeadLetterTopic: "targets-dead", Routes: resource.Routes{Rules: []resource.Rule{
			{Match: `event.type == "added"`, InvokeActor: &resource.ActorRoute{Type: "Cart", Method: "add", ID: "event.data.user", Input: "event.data.item"}},
			{Match: `event.type == "approved"`, RaiseEvent: &resource.WorkflowRoute{Name: "approval", ID: "event.data.order"}},
			{Match: `event.type == "ordered"`, StartWorkflow: &resource.WorkflowRoute{Name: "order", ID: "event.data.order"}},
			{Match: `event.type == "else" && event.data < 10`, StartWorkflow: &resource.WorkflowRoute{Name: "other"}},
		}}},
		resource.SubscriptionSpec{PubsubName: "pubsub", Topic: "targets-dead", Routes: resource.Routes{Rules: []resource.Rule{
			{StartWorkflow: &resource.WorkflowRoute{Name: "dead"}},
		}}})
	a.receive(t)
	publish := func(typ, data string) {
		require.NoError(t, a.Publish(t.Context(), "pubsub", "targets", envelope.Event{
			Data: []byte(data), ContentType: "application/json", Metadata: map[string]string{"cloudevent.type": typ},
		}))
	}
	if b.Blocks { // the start could wait behind the approval
		publish("ordered", `{"order":7}`)
		fake.await(t, "the instance does not start", func() bool { return fake.done["7"] })
	}
	publish("approved", `{"order":7}`)
	if !b.Blocks {
		fake.await(t, "an event is not retried until its instance exists", func() bool { return fake.misses > 1 })
		publish("ordered", `{"order":7}`)
	}
	publish("added", `{"user":9007199254740993,"item":{"price":1.50}}`)
	publish("added", `{"user":"broken","item":1}`)
	publish("added", `{"item":2}`)
	publish("else", `3`)
	publish("else", `3`)
	publish("else", `"wrong type"`)
	publish("unmatched", `4`)
	want := []string{
		`call Cart 9007199254740993 add {"price":1.50}`, `raise approval 7 {"order":7}`, `start dead "wrong type"`, `start dead 4`,
		`start dead {"item":2}`, `start dead {"user":"broken","item":1}`,
		`start order {"order":7}`, `start other 3`, `start other 3`,
	}
	fake.await(t, "not all events have reached their targets", func() bool { return len(fake.done) >= len(want) })
	fake.mu.Lock()
	defer fake.mu.Unlock()
	require.Equal(t, want, slices.Sorted(maps.Values(fake.effects)))
}

// replayToTarget corrects a rule, and replays the dead letter that it has caused.
func replayToTarget(t *testing.T, spec component.Spec) {
	const topic = "look.t"
	starting := func(id string) resource.SubscriptionSpec {
		s := withDeadLetters(topic)
		s.Routes = resource.Routes{Rules: []resource.Rule{{StartWorkflow: &resource.WorkflowRoute{Name: "order", ID: id}}}}
		return s
	}
	fake := &fakeTargets{effects: map[string]string{topic + "0": "succeeds at once"}, done: make(map[string]bool)}
	a := newFixture()
	a.targets = fake
	a.open(t, app.Options{}, "portless", spec, "", starting("event.missing"))
	a.receive(t)
	a.publish(t, topic, 1)
	a.awaitCounts(t, 0, 1)
	require.NoError(t, a.Apply(t.Context(), &resource.Settings{Resources: []resource.Resource{&resource.Subscription{Spec: starting("event.id")}}}))
	within(t, patience, "the replay does not use the corrected rule", func() bool {
		done, _ := a.replay(t, topicapi.Replay{Topic: topic})
		return len(done) == 1
	})
	fake.await(t, "the instance does not start", func() bool { return fake.done[topic+"0"] })
	a.awaitCounts(t, 0, 0)
}
