// Package runqueue has the durable queues in which workflow instances wait for maxRunning or for their ordering key.
//
// Each queue is an actor, whose owner applies requests to the rows of package lanes, and tells instances that they have
// a slot. The instances' records are the truth: a review compares the holders with them. No queue has a reminder.
// Instead, the directory lists each queue in which instances have waited, so that recovery can review it.
//
// docs/contributing/workflow-engine.md has the protocol.
package runqueue

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowkey"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/runqueue/lanes"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

const (
	// callTimeout limits a call of a queue or of an instance.
	callTimeout = 30 * time.Second
	// maxAdmitting limits the instances that a sidecar tells of their slots at once.
	maxAdmitting = 64
)

type (
	// Member is an instance, with the ID of its record.Ticket.
	Member = lanes.Member
	// Limits are maxRunning and perKey.maxRunning.
	Limits = lanes.Limits
	// Place says where an instance waits among those with its key.
	Place = lanes.Place
)

// Name identifies a queue within its app.
type Name struct {
	Gate record.Gate `json:"gate"`
	// Of is the ordering key for record.OrderingGate, and the workflow's name for record.LimitGate.
	Of string `json:"of"`
}

// directory is a queue without limits whose holders are other queues, each with its actor ID and its incarnation.
var directory = Name{}

// NameOf returns the queue at a gate for the instance with a start event.
func NameOf(gate record.Gate, start *protos.HistoryEvent) Name {
	if gate == record.OrderingGate {
		return Name{gate, workflowkey.OrderingOf(start)}
	}
	return Name{gate, start.GetExecutionStarted().GetName()}
}

// String describes the queue for people.
func (n Name) String() string {
	switch n.Gate {
	case record.OrderingGate:
		return fmt.Sprintf("the queue of the ordering key %.100q", n.Of)
	case record.LimitGate:
		return fmt.Sprintf("the queue of the workflow %.100q", n.Of)
	}
	return "the directory of workflow queues"
}

// actorID is in braces, so that all rows of the queue share a slot of a Redis Cluster.
func (n Name) actorID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", n.Gate, n.Of))
	return fmt.Sprintf("{%x}", sum[:12])
}

// Actors reaches the owners of queues, with the contract of engine.Actors.
type Actors interface {
	Call(ctx context.Context, c host.Call) (*app.Response, error)
	Owns(a host.Actor) bool
}

// Recovery finishes what a failure or a crash interrupts. *recovery.Controller implements it.
type Recovery interface {
	// Cover blocks until a reminder makes another sidecar review all queues if this one dies before release.
	Cover(ctx context.Context) (release func(), err error)
	// ReviewQueue calls Queues.Review after a delay, until that succeeds. It does not block.
	ReviewQueue(actorID string, delay time.Duration)
}

// Options configure Queues. All are required.
type Options struct {
	ActorType string
	Records   *record.Store
	Actors    Actors
	Recovery  Recovery
	// Limits returns the current limits of a workflow. It must not block.
	Limits func(workflow string) Limits
	// Admit tells an instance that it has the slot at a gate, and blocks until that is committed. It returns false if the
	// instance is known not to need the slot.
	Admit func(ctx context.Context, gate record.Gate, m Member) (bool, error)
}

// Queues serves the queues of one app that placement gives to this sidecar, and reaches all others. It keeps no rows in
// memory between requests, and is safe for concurrent use.
type Queues struct {
	o         Options
	store     store
	admitting chan struct{}

	mu sync.Mutex
	// ctx is that of all goroutines. running counts them, and idle is signaled when one ends.
	ctx     context.Context //nolint:containedctx // ends with Close, and is replaced by Forget
	cancel  context.CancelFunc
	running int
	idle    sync.Cond
	started uint64
	// pending has the requests of each queue that has a goroutine.
	pending map[Name][]*request
	watches map[Name]*watch
}

// New returns Queues. End them with Close.
func New(o Options) *Queues {
	q := &Queues{
		o: o, store: store{o.Records.Backend(), o.ActorType}, admitting: make(chan struct{}, maxAdmitting),
		pending: make(map[Name][]*request), watches: make(map[Name]*watch),
	}
	q.idle.L = &q.mu
	q.ctx, q.cancel = context.WithCancel(context.Background())
	return q
}

// Close ends the work in the background, and passes what is unfinished to Options.Recovery.
func (q *Queues) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.cancel()
	for q.running > 0 {
		q.idle.Wait()
	}
	for name := range q.watches {
		q.unwatch(name)
	}
}

// Forget is Close, but the queues stay usable. It is for a test that resets the store.
func (q *Queues) Forget() {
	q.Close()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ctx, q.cancel = context.WithCancel(context.Background())
}

// Activity reports whether a request or an admission is in progress here, and returns a number that grows with each.
func (q *Queues) Activity() (busy bool, count uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running > 0, q.started
}

// Owns reports whether placement gives a queue to this sidecar.
func (q *Queues) Owns(name Name) bool { return q.owns(name.actorID()) }

func (q *Queues) owns(actorID string) bool {
	return q.o.Actors.Owns(host.Actor{Type: q.o.ActorType, ID: actorID})
}

// Limits returns the limits of a queue according to this sidecar's settings.
func (q *Queues) Limits(name Name) Limits {
	switch name.Gate {
	case record.OrderingGate:
		return Limits{Total: 1}
	case record.LimitGate:
		return q.o.Limits(name.Of)
	}
	return Limits{}
}

// background runs work on a goroutine that Close waits for.
func (q *Queues) background(work func(ctx context.Context)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running++
	q.started++
	ctx := q.ctx
	go func() {
		work(ctx)
		q.mu.Lock()
		defer q.mu.Unlock()
		q.running--
		q.idle.Broadcast()
	}()
}
