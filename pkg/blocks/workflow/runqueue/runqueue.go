// Package runqueue has the durable queues in which workflow instances wait for maxRunning or for their ordering key.
//
// Each queue is an actor. Its owner updates the queue's rows (see package lanes), and "admits" an instance by telling it
// that it has a slot. Messages can be lost, so a "review" corrects the slots against the instances' records. Queues have
// no reminders: recovery finds them in the "directory", a stored list of the queues in which instances have waited.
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

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

const (
	// callTimeout is the deadline of a call to the actor of a queue or of an instance.
	callTimeout = 30 * time.Second
	// maxAdmitting limits a sidecar's concurrent calls that tell instances that they have a slot.
	maxAdmitting = 64
)

// Name identifies a queue within its app.
type Name struct {
	Gate record.Gate `json:"gate"`
	// Of is the ordering key for record.OrderingGate, and the workflow's name for record.LimitGate.
	Of string `json:"of"`
}

// directory names the list of the queues that recovery must review. The list is itself stored as a queue without limits.
// Each holder stands for one queue, with that queue's actor ID as its ID and the incarnation as its ticket.
var directory = Name{}

// NameOf returns the queue that an instance joins at a gate: the queue of its ordering key, or that of its workflow.
// start is the instance's start event.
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

// actorID returns the ID of the queue's actor. The braces are a hash tag, which lets Redis Cluster write all rows of the
// queue in one transaction.
func (n Name) actorID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", n.Gate, n.Of))
	return fmt.Sprintf("{%x}", sum[:12])
}

// Actors calls the sidecar that owns a queue. engine.Actors documents the methods.
type Actors interface {
	Call(ctx context.Context, c host.Call) (*app.Response, error)
	Owns(a host.Actor) bool
}

// Recovery finishes what a failure or a crash interrupts. *recovery.Controller implements it.
type Recovery interface {
	// Cover blocks until a recovery reminder exists. If this sidecar dies before release is called, that reminder makes
	// another sidecar review all queues.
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
	Limits func(workflow string) lanes.Limits
	// LacksWorker reports whether this sidecar has no worker for a workflow. It must not block.
	LacksWorker func(workflow string) bool
	// Admit tells an instance that it has the slot at a gate, and blocks until that is committed. It returns false if the
	// instance is known not to need the slot.
	Admit func(ctx context.Context, gate record.Gate, m lanes.Member) (bool, error)
}

// Queues serves the run queues that placement assigns to this sidecar, and is the client for all run queues of the app.
// It is safe for concurrent use.
type Queues struct {
	o         Options
	store     store
	cache     cache
	admitting chan struct{}

	mu sync.Mutex
	// ctx is the context of the background goroutines. running counts those goroutines, and idle is signaled when one
	// ends.
	ctx     context.Context //nolint:containedctx // ends with Close, and is replaced by Forget
	cancel  context.CancelFunc
	running int
	idle    sync.Cond
	started uint64
	// pending has the unfinished requests of each queue. A queue has an entry exactly while a goroutine processes its
	// requests.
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
	q.cache.clear()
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

// Activity reports whether background work is running, and how many goroutines have ever been started for such work.
// `dapr test` uses both to see whether the sidecar is idle.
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
func (q *Queues) Limits(name Name) lanes.Limits {
	switch name.Gate {
	case record.OrderingGate:
		return lanes.Limits{Total: 1}
	case record.LimitGate:
		return q.o.Limits(name.Of)
	}
	return lanes.Limits{}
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
