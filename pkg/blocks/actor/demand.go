package actor

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
)

func (b *Block) beginTurn() {
	b.turns.Add(1)
	b.o.Work.Touch()
}

func (b *Block) endTurn() {
	b.o.Work.Touch()
	b.turns.Add(-1)
}

// RunsTurns reports whether the app is running a turn of an actor.
func (b *Block) RunsTurns() bool { return b.turns.Load() > 0 }

// load counts the calls that wait in the mailboxes of the app's actors, and those that the app runs.
func (b *Block) load() (queued, running int) {
	pending := 0
	for _, c := range b.host.Counts() {
		pending += c.Pending
	}
	running = int(b.turns.Load())
	return max(pending-running, 0), running
}

// AwaitHost holds a call while the app of its actor wakes. The block for workflows does that itself for its types.
func (p refreshingPlacement) AwaitHost(ctx context.Context, hold *workload.Hold, actorType string) (woken bool, err error) {
	if reservedactor.Is(actorType) {
		return false, nil
	}
	return p.block.o.Work.Await(ctx, hold, schedulerapi.WakeTarget{ActorType: actorType}, func(ctx context.Context) bool {
		hosts, _ := p.Hosts(ctx, actorType) // without tables there are none
		return len(hosts) > 0
	})
}
