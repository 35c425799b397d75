package activity

import (
	"context"
	"crypto/rand"

	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// route identifies an app, an activity name and one replica. Unlike a feeder, a route outlasts its queue, so a new queue
// still counts the tasks that the previous queue has sent.
type route struct {
	queueKey
	host placementclient.Host
}

// feeder passes the tasks of a queue to one replica.
type feeder struct {
	route
	replica replica
	queue   *queue
	cancel  context.CancelFunc
	// slotless says that the replica takes tasks without a reservation, and lets them wait there.
	slotless bool
	// changed is signalled when a lane has joined an empty ring, or a slotless feeder may be able to send more.
	changed chan struct{}
	// err is the error of the last reservation, or nil.
	err error
}

// slot is where a task goes when it leaves its queue.
type slot struct {
	// feeder is nil for the replica that placement gives the task.
	feeder *feeder
	// id is the ID of the reservation, or anySlot.
	id string
}

// feed reserves one slot of a replica after the other, and sends a task to each.
func (d *dispatcher) feed(ctx context.Context, f *feeder) {
	pauses := newPauses()
	for d.awaitLane(ctx, f) && d.awaitTransfers(ctx, f.name) {
		t := ticket{d.o.AppID, f.name, rand.Text()}
		response, err := f.replica.reserve(ctx, t)
		granted := response != ""
		var chosen *lane
		if response == yesForKey {
			chosen, err = d.admitLane(ctx, f, t)
		}

		d.mu.Lock()
		f.err = err
		var to *slot
		if err == nil {
			to = d.slotFor(f, t, granted)
		}
		if to != nil && response != yesForKey {
			chosen = f.queue.nextLane()
		}
		sent := chosen != nil && ctx.Err() == nil && d.sendOldest(chosen, to)
		d.mu.Unlock()

		// A call that was cancelled may have reserved a slot too.
		if !sent && (granted || err != nil && ctx.Err() != nil) {
			f.replica.free(d.life, t)
		}
		switch {
		case sent:
			pauses.Reset()
		case err == nil && to == nil:
			f.awaitChange(ctx)
		case err != nil || chosen != nil: // after a refusal of one key, the next has its turn at once
			_ = pauses.Wait(ctx) // the loop checks ctx
		}
	}
}

// awaitLane waits until the ring of a feeder's queue has a lane. It returns false once ctx has ended.
func (d *dispatcher) awaitLane(ctx context.Context, f *feeder) bool {
	for ctx.Err() == nil {
		d.mu.Lock()
		empty := f.queue.ring.Len() == 0
		if empty {
			f.err = nil
		}
		d.mu.Unlock()
		if !empty {
			return true
		}
		f.awaitChange(ctx)
	}
	return false
}

func (f *feeder) awaitChange(ctx context.Context) {
	select {
	case <-f.changed:
	case <-ctx.Done():
	}
}

// admitLane asks the replica to extend a reservation to the key whose turn it is. It returns nil if no key has a turn, or
// if that key is at a limit and now rests.
func (d *dispatcher) admitLane(ctx context.Context, f *feeder, t ticket) (*lane, error) {
	d.mu.Lock()
	next := f.queue.nextLane()
	d.mu.Unlock()
	if next == nil {
		return nil, nil
	}
	refused, err := f.replica.reserveKey(ctx, t, next.key)
	if err != nil {
		return nil, err
	}
	if refused == nil {
		return next, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rest(next, *refused)
	return nil, nil
}

// slotFor returns where the next task goes after a replica's response, or nil if the replica has enough tasks. The limit
// of a slotless replica is unknown, so it gets as many tasks at once as the busiest replica that grants slots. For
// example, beside replicas with 3 and 5 tasks, it gets up to 5. The caller holds mu.
func (d *dispatcher) slotFor(f *feeder, t ticket, granted bool) *slot {
	if f.slotless == granted {
		f.slotless = !granted
		f.queue.signal()
	}
	if granted {
		return &slot{f, t.id}
	}
	most := 0
	for _, other := range f.queue.feeders {
		if !other.slotless {
			most = max(most, d.sent[other.route], 1)
		}
	}
	switch {
	case most == 0: // no replica gives slots
		return &slot{id: anySlot}
	case d.sent[f.route] < most:
		return &slot{f, anySlot}
	}
	return nil
}
