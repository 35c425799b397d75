package delivery

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// windowedTopic is a driver that sends no more unsettled events than its window holds.
type windowedTopic struct {
	contrib.PubSub
	messages chan string
	window   chan struct{}
}

func (d windowedTopic) Receive(ctx context.Context, _ contrib.SubscribeRequest, _ bool) (iter.Seq2[*broker.Delivery, error], func(), error) {
	settle := func() error {
		<-d.window
		return nil
	}
	return func(yield func(*broker.Delivery, error) bool) {
		for {
			select {
			case d.window <- struct{}{}:
			case <-ctx.Done():
				return
			}
			select {
			case m := <-d.messages:
				postpone := func(delay time.Duration) error {
					time.AfterFunc(delay, func() { d.messages <- m })
					return settle()
				}
				if !yield(&broker.Delivery{NewMessage: &contrib.NewMessage{Data: []byte(m)}, Acknowledge: settle, Postpone: postpone}, nil) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}, func() {}, nil
}

// brokenTargets take no event until the repair, except for the one with the ID "good". Without an error, they hang.
type brokenTargets struct {
	events.Routes
	err    error
	repair time.Time

	mu    sync.Mutex
	taken []int
}

func (b *brokenTargets) Invoke(ctx context.Context, c events.Call) error {
	return b.Raise(ctx, events.Event{InstanceID: c.ID, Input: c.Input})
}

func (b *brokenTargets) Raise(_ context.Context, e events.Event) error {
	if e.InstanceID != "good" && time.Now().Before(b.repair) {
		if b.err != nil {
			return b.err
		}
		time.Sleep(time.Until(b.repair))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	n, err := strconv.Atoi(string(e.Input))
	b.taken = append(b.taken, n)
	return err
}

func (b *brokenTargets) takenAfter(wait time.Duration) []int {
	time.Sleep(wait)
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.taken)
}

func TestABlockedTargetHoldsUpNoOther(t *testing.T) {
	raise := resource.Rule{RaiseEvent: &resource.WorkflowRoute{Name: "e", ID: "event.subject"}}
	invoke := resource.Rule{InvokeActor: &resource.ActorRoute{Type: "a", Method: "m", ID: "event.subject"}}
	for name, tt := range map[string]struct {
		rule            resource.Rule
		err             error
		behaviour       broker.Behaviour
		metadata        map[string]string
		events, targets int
		inOrder         bool
	}{
		"more events than slots":    {raise, events.ErrBlocked, broker.Behaviour{Parallel: 10}, nil, 120, 1, false},
		"more targets than slots":   {raise, events.ErrBlocked, broker.Behaviour{Parallel: 10, Redelivery: broker.Uncounted, NoReadAhead: true}, nil, 120, 40, false},
		"more events than memory":   {raise, events.ErrBacklog, broker.Behaviour{Parallel: 10, Redelivery: broker.Counted}, nil, maxHeld + 10, 1, false},
		"more events than a window": {raise, events.ErrBlocked, broker.Behaviour{Parallel: 20, Window: 20, Redelivery: broker.Counted}, nil, 120, 3, false},
		"ordered events":            {raise, events.ErrBlocked, broker.Behaviour{Window: 150, Redelivery: broker.Counted}, map[string]string{"orderedBy": "subject"}, 120, 1, true},
		"a rate":                    {raise, events.ErrBlocked, broker.Behaviour{Parallel: 10}, map[string]string{"rate": "21/1h"}, 20, 20, false},
		"an owner that hangs":       {raise, nil, broker.Behaviour{Parallel: 10}, nil, 120, 1, false},
		"an actor that hangs":       {invoke, nil, broker.Behaviour{Parallel: 10}, map[string]string{"maxConcurrent": "2"}, 120, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				targets := &brokenTargets{err: tt.err, repair: time.Now().Add(20 * time.Second)}
				defer time.Sleep(time.Minute) // the calls that hang must end
				mgr := managerWith(Options{Targets: targets}, telemetry.Discard())
				topic := windowedTopic{messages: make(chan string, tt.events+1), window: make(chan struct{}, cmp.Or(tt.behaviour.Window, 2*maxHeld))}
				const event = `{"specversion":"1.0","id":"%d","data":%[1]d,"subject":"%v"}`
				want := []int{-1}
				for n := range tt.events {
					topic.messages <- fmt.Sprintf(event, n, n%tt.targets)
					want = append(want, n)
				}
				topic.messages <- fmt.Sprintf(event, -1, "good")
				br := plain()
				br.PubSub, br.Behaviour = topic, tt.behaviour
				s := subscribed(t, resource.SubscriptionSpec{Metadata: tt.metadata, Routes: resource.Routes{Rules: []resource.Rule{tt.rule}}})
				go mgr.NewConsumer(br, s, nil).Run(t.Context(), func(error) {})

				require.Equal(t, want[:1], targets.takenAfter(3*blockedAfter))
				taken := targets.takenAfter(time.Minute)
				if !tt.inOrder {
					slices.Sort(taken)
				}
				require.Equal(t, want, taken)
			})
		})
	}
}

func TestQueueReturnsToItsWidthAfterAnOutage(t *testing.T) {
	var queues targetQueues
	var tickets []*ticket
	for range 20 {
		tickets = append(tickets, queues.join(targetKey{"vote", "poll-1"}, 5))
	}
	for _, failed := range tickets[:5] {
		queues.stepBack(failed)
	}
	probe := tickets[4]
	require.Equal(t, 1, probe.queue.active)
	queues.leave(probe)
	require.Equal(t, 5, probe.queue.active)
}
