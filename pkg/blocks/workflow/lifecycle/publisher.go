package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/resource"
)

const (
	// publishTimeout limits one call of the broker. The instance stays in memory, and its purge waits, for that long.
	publishTimeout = 2 * time.Second
	// probeEvery is the least time between two calls of a broker that has failed.
	probeEvery = time.Second
	// maxCalls limits the concurrent calls, and so the instances that a silent broker holds in memory.
	maxCalls = 500
)

// Broker takes the events. A Publisher calls it from many goroutines. Every error counts as temporary.
type Broker interface {
	// Publish sends a CloudEvent with a partition key, and blocks until the broker has it or ctx ends.
	Publish(ctx context.Context, pubsub, topic, partitionKey string, cloudEvent []byte) error
	// PublishEventually needs no broker: it blocks until the event is stored under a key, or ctx ends. The event is then
	// retried until the broker takes it.
	PublishEventually(ctx context.Context, pubsub, topic, key, partitionKey string, cloudEvent []byte) error
}

// Options configure a Publisher. All but EachTime are required.
type Options struct {
	// Settings returns those that are in force.
	Settings func() resource.LifecycleEvents
	Broker   Broker
	// EachTime calls the broker for each event, also right after a failure. Virtual time needs that.
	EachTime bool
}

// Publisher sends events to the topic that the Configuration names at that moment. It is safe for concurrent use. A nil
// Publisher wants no events.
type Publisher struct {
	o Options

	mu    sync.Mutex
	calls int
	// nextProbe is zero unless the last call of the broker has failed.
	nextProbe time.Time
	// failure is the error of the last event, or nil if that has left.
	failure error
}

// New returns a Publisher.
func New(o Options) *Publisher { return &Publisher{o: o} }

// On reports whether the Configuration asks for events.
func (p *Publisher) On() bool { return p != nil && p.o.Settings().Topic != "" }

// Wants reports whether the Configuration asks for an event of a type and a workflow. A built-in workflow must be named.
func (p *Publisher) Wants(eventType, workflow string) bool {
	return p != nil && wants(p.o.Settings(), eventType, workflow)
}

func wants(s resource.LifecycleEvents, eventType, workflow string) bool {
	hasType := len(s.Types) == 0 || slices.ContainsFunc(s.Types, func(t string) bool { return strings.EqualFold(t, eventType) })
	hasWorkflow := len(s.Workflows) == 0 && !reservedactor.Is(workflow) || slices.Contains(s.Workflows, workflow)
	return s.Topic != "" && hasType && hasWorkflow
}

// Publish returns nil once the broker has the event, or it is stored for the broker, or if the Configuration no longer
// asks for it. While neither takes events, it mostly fails at once.
func (p *Publisher) Publish(ctx context.Context, e Event) error {
	s := p.o.Settings()
	if !wants(s, e.Type, e.Data.WorkflowName) {
		return nil
	}
	body, err := e.cloudEvent(s.IncludePayloads)
	if err != nil {
		return err
	}
	id := e.Data.InstanceID
	if p.admit() {
		if p.call(ctx, func(ctx context.Context) error { return p.o.Broker.Publish(ctx, s.PubsubName, s.Topic, id, body) }) {
			return p.noteResult(ctx, nil)
		}
	} else if failure := p.Err(); failure != nil {
		return failure
	}
	if err = p.o.Broker.PublishEventually(ctx, s.PubsubName, s.Topic, e.ID, id, body); err != nil {
		// The error is not wrapped, because the engine takes some gRPC codes for permanent.
		err = fmt.Errorf("neither the broker nor the scheduler takes the lifecycle event %s: %s", e.Type, err.Error())
	}
	return p.noteResult(ctx, err)
}

func (p *Publisher) noteResult(ctx context.Context, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() == nil {
		p.failure = err
	}
	return err
}

// Err returns the error of the last event, or nil if that has left.
func (p *Publisher) Err() error {
	if !p.On() {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failure
}

// call reports whether an admitted call of the broker has succeeded.
func (p *Publisher) call(ctx context.Context, call func(context.Context) error) bool {
	limited, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	err := call(limited)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls--
	switch {
	case err == nil:
		p.nextProbe = time.Time{}
	case p.nextProbe.IsZero() && ctx.Err() == nil && !p.o.EachTime:
		p.nextProbe = time.Now().Add(probeEvery)
	}
	return err == nil
}

// admit counts a call of the broker, or reports that there must be none now.
func (p *Publisher) admit() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.calls >= maxCalls || now.Before(p.nextProbe) {
		return false
	}
	if !p.nextProbe.IsZero() {
		p.nextProbe = now.Add(probeEvery)
	}
	p.calls++
	return true
}
