package activity

import (
	"context"
	"crypto/rand"
	"encoding/json"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
)

// route is the way from the queues with a key to one replica. Unlike a feeder, it outlasts a queue.
type route struct {
	queueKey
	replica placementclient.Host
}

// feeder passes the tasks of a queue to one replica.
type feeder struct {
	route
	queue  *queue
	cancel context.CancelFunc
	// slotless says that the replica takes tasks without a reservation, and lets them wait there.
	slotless bool
	// changed is signalled when a lane has joined an empty ring, or a slotless feeder may be able to send more.
	changed chan struct{}
	// err is that of the last reservation, or nil.
	err error
}

// slot is where a task goes when it leaves its queue.
type slot struct {
	// feeder is nil for the replica that placement gives the task.
	feeder *feeder
	// id is that of the reservation, or anySlot.
	id string
}

// feed reserves one slot of a replica after the other, and sends a task to each.
func (r *Runner) feed(ctx context.Context, f *feeder) {
	pauses := newPauses()
	for r.awaitLane(ctx, f) && r.awaitTransfers(ctx, f.name) {
		t := ticket{r.o.AppID, f.name, rand.Text()}
		response, err := r.reserveAt(ctx, f, t)
		granted := response != ""
		var chosen *lane
		if response == yesForKey {
			chosen, err = r.admitLane(ctx, f, t)
		}

		r.mu.Lock()
		f.err = err
		var to *slot
		if err == nil {
			to = r.slotFor(f, t, granted)
		}
		if to != nil && response != yesForKey {
			chosen = f.queue.nextLane()
		}
		sent := chosen != nil && ctx.Err() == nil && r.sendOldest(chosen, to)
		r.mu.Unlock()

		// A call that was cancelled may have reserved a slot too.
		if !sent && (granted || err != nil && ctx.Err() != nil) {
			r.freeAt(f, t)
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
func (r *Runner) awaitLane(ctx context.Context, f *feeder) bool {
	for ctx.Err() == nil {
		r.mu.Lock()
		empty := f.queue.ring.Len() == 0
		if empty {
			f.err = nil
		}
		r.mu.Unlock()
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
func (r *Runner) admitLane(ctx context.Context, f *feeder, t ticket) (*lane, error) {
	r.mu.Lock()
	next := f.queue.nextLane()
	r.mu.Unlock()
	if next == nil {
		return nil, nil
	}
	refused, err := r.reserveKeyAt(ctx, f, t, next.key)
	if err != nil {
		return nil, err
	}
	if refused == nil {
		return next, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rest(next, *refused)
	return nil, nil
}

// slotFor returns where the next task goes after a replica's response, or nil if it has enough. The limit of a slotless
// replica is unknown, so it gets as many tasks at once as the busiest of the others. The caller holds mu.
func (r *Runner) slotFor(f *feeder, t ticket, granted bool) *slot {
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
			most = max(most, r.sent[other.route], 1)
		}
	}
	switch {
	case most == 0: // no replica gives slots
		return &slot{id: anySlot}
	case r.sent[f.route] < most:
		return &slot{f, anySlot}
	}
	return nil
}

// slotActor is the actor of the calls about slots. It has the form that older sidecars expect of findMethod.
const slotActor = "slot::0::0"

func (r *Runner) slotCall(f *feeder, method string, t ticket) host.Call {
	call := callOf(host.Actor{Type: Type(r.o.Namespace, f.appID), ID: slotActor}, key{}, method, []byte(t.name))
	call.Request.Header.Set(slotHeader, t.id)
	return call
}

// reserveAt is reserve on the replica of a feeder.
func (r *Runner) reserveAt(ctx context.Context, f *feeder, t ticket) (response string, err error) {
	if f.replica.Local {
		return r.reserve(ctx, t, true)
	}
	call := r.slotCall(f, findMethod, t)
	setKey(call, "")
	resp, err := r.o.Peers.CallAt(ctx, f.replica, call)
	if permanent.FromReplica(err) { // The tasks go without a reservation, and fail with the same refusal.
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return string(resp.Data), nil
}

// reserveKeyAt is reserveKey on the replica of a feeder.
func (r *Runner) reserveKeyAt(ctx context.Context, f *feeder, t ticket, key string) (refused *refusal, err error) {
	if f.replica.Local {
		return r.reserveKey(ctx, t, key)
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	call := r.slotCall(f, reserveKeyMethod, t)
	setKey(call, key)
	response, err := r.o.Peers.CallAt(ctx, f.replica, call)
	if err == nil {
		err = json.Unmarshal(response.Data, &refused)
	}
	return refused, err
}

// freeAt gives a slot back to the replica of a feeder.
func (r *Runner) freeAt(f *feeder, t ticket) {
	if f.replica.Local {
		r.claim(t).waive()
		return
	}
	ctx, cancel := context.WithTimeout(r.life, keepReserved)
	defer cancel()
	_, _ = r.o.Peers.CallAt(ctx, f.replica, r.slotCall(f, freeMethod, t)) // after an error, the reservation expires
}
