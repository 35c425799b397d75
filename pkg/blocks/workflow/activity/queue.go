package activity

import (
	"cmp"
	"container/list"
	"context"
	"math"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// replicaPoll is how often a queue looks for new replicas in the sidecar's copy of the placement tables.
const replicaPoll = 250 * time.Millisecond

// queueKey names the tasks that wait for the same slots. Each activity name has its own queue, so that "charge" at its
// limit does not hold up "ship".
type queueKey struct{ appID, name string }

// queue has the tasks that wait for a slot on any replica. An empty queue is deleted.
type queue struct {
	queueKey
	lanes map[string]*lane
	// ring has the lanes that do not rest, in the order of their turns.
	ring    list.List
	feeders map[placementclient.Host]*feeder
	cancel  context.CancelFunc
	// moved is when the queue was created, or last sent a task.
	moved time.Time
	// err is why no replica can be asked, or nil. failures counts such errors in a row, which began at firstFailure.
	err          error
	failures     int
	firstFailure time.Time
	warned       time.Time
	// refused counts the lanes with a refusal, and headroom is the most tasks that count as demand.
	refused, headroom int
}

func (d *dispatcher) queueKeyOf(t *Task) queueKey {
	return queueKey{cmp.Or(t.Event.GetRouter().GetTargetAppID(), d.o.AppID), t.name()}
}

func (t *Task) name() string { return t.Event.GetTaskScheduled().GetName() }

func (t *Task) encode() ([]byte, error) {
	return proto.Marshal(&protos.ActivityInvocation{HistoryEvent: t.Event, PropagatedHistory: t.PropagatedHistory})
}

// enqueue makes a task wait for a slot, or for the end of a suspension. The caller holds mu, and the Runner is open.
func (d *dispatcher) enqueue(s *start) {
	if s.group.suspended {
		d.hold(s)
		return
	}
	target := d.queueKeyOf(s.task)
	q := d.queues[target]
	if q == nil {
		ctx, cancel := context.WithCancel(d.life)
		q = &queue{
			queueKey: target, lanes: make(map[string]*lane), feeders: make(map[placementclient.Host]*feeder), cancel: cancel, moved: d.o.Clock.Now(),
			headroom: math.MaxInt,
		}
		if d.isShared(target) {
			q.headroom = 0
		}
		d.queues[target] = q
		d.working.Go(func() { d.followReplicas(ctx, q) })
		d.working.Go(func() { d.followHeadroom(ctx, q) })
	}
	s.lane = q.lane(s.task.Key)
	d.stowInput(s)
	// The bytes need a quarter of the memory of the messages. A task that cannot be encoded stays as it is.
	if encoded, err := s.task.encode(); err == nil {
		s.encoded, s.task = encoded, nil
	}
	d.countWaiting(s, 1)
	if t := s.tries; t != nil && (t.failures > 0 || s.missedSlot()) {
		t.sent = time.Time{}
		s.place = s.lane.starts.PushFront(s) // the task has had its turn before
		return
	}
	if s.tries != nil {
		s.recovered, s.tries = s.tries.mayRun, nil
	}
	s.place = s.lane.starts.PushBack(s)
}

// dequeue takes a task out of its queue, and ends the queue after the last one. The caller holds mu.
func (d *dispatcher) dequeue(s *start) {
	q := s.lane.queue
	d.countWaiting(s, -1)
	s.lane.remove(s.place)
	s.lane, s.place = nil, nil
	if len(q.lanes) == 0 {
		q.cancel()
		delete(d.queues, q.queueKey)
	}
}

// takeOut removes a task that is still wanted from its queue, and decodes the task. The caller holds mu.
func (d *dispatcher) takeOut(s *start) {
	key := s.lane.key
	d.dequeue(s)
	if s.task == nil {
		var decoded protos.ActivityInvocation
		_ = proto.Unmarshal(s.encoded, &decoded) // enqueue has encoded it
		s.encoded = nil
		s.task = &Task{
			InstanceID: s.group.id, ExecutionID: s.executionID, Generation: s.generation, Key: key, Attempt: s.attempt,
			Event: decoded.GetHistoryEvent(), PropagatedHistory: decoded.GetPropagatedHistory(),
		}
	}
}

// sendOldest starts the oldest task of a lane in a slot, and reports whether there was one. The caller holds mu.
func (d *dispatcher) sendOldest(l *lane, to *slot) bool {
	q, oldest := l.queue, l.starts.Front()
	if oldest == nil || d.life.Err() != nil {
		return false
	}
	s := oldest.Value.(*start)
	if !d.o.Placement.Owns(reservedactor.Type(d.o.Namespace, d.o.AppID, reservedactor.Workflow), s.group.id) {
		// After a pause of this sidecar, the next owner may have run the task already. Moved will follow.
		l.starts.MoveToBack(oldest)
		return false
	}
	d.takeOut(s)
	q.moved = d.o.Clock.Now()
	if l.refusal != nil {
		l.refusal.moved = q.moved
		l.refusal.pauses.Reset()
	}
	if to.feeder != nil {
		d.sent[to.feeder.route]++
		q.signal()
	}
	d.spawn(s, to)
	return true
}

// vacate records the end of an attempt, and wakes the feeders that wait for it. used is nil unless a queue has sent the
// task. hasRun says that the task has run, and so has freed a slot of its key.
func (d *dispatcher) vacate(t *Task, used *slot, hasRun bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l := d.laneFor(t); hasRun && l != nil && l.rests() && l.refusal.Limit.Period == 0 {
		l.refusal.pauses.Reset() // the next try may reach the scheduler before the release
		l.wake()
	}
	if used == nil || used.feeder == nil {
		return
	}
	way := used.feeder.route
	d.sent[way]--
	if d.sent[way] == 0 {
		delete(d.sent, way)
	}
	if q := d.queues[way.queueKey]; q != nil {
		q.signal()
	}
}

// signal lets the feeders that wait for a change look again. The caller holds mu.
func (q *queue) signal() {
	for _, f := range q.feeders {
		goroutine.Wake(f.changed)
	}
}

// followReplicas keeps a feeder for each replica of a queue's app, until the queue ends.
func (d *dispatcher) followReplicas(ctx context.Context, q *queue) {
	actorType := Type(d.o.Namespace, q.appID)
	pauses := backoff.Doubling{First: firstPause, Longest: replicaPoll}
	for ctx.Err() == nil {
		// Lookup also wakes an app that has no replica.
		placed, err := d.o.Placement.Lookup(ctx, actorType, slotActor)
		var replicas []placementclient.Host
		if err == nil {
			replicas, err = d.o.Placement.Hosts(ctx, actorType)
			replicas = append(replicas, placed)
		}
		if instanceID, err := d.setReplicas(ctx, q, replicas, err); err != nil {
			d.warn(instanceID, q.queueKey, err)
		}
		_ = pauses.Wait(ctx) // the loop checks ctx
	}
}

// setReplicas starts and ends feeders, unless the lookup has failed. If the log is to say why the queue cannot move, it
// returns that error and the instance of a task.
func (d *dispatcher) setReplicas(ctx context.Context, q *queue, replicas []placementclient.Host, lookupErr error) (instanceID string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if ctx.Err() != nil {
		return "", nil // the queue has ended
	}
	for _, at := range replicas {
		if q.feeders[at] == nil {
			ctx, cancel := context.WithCancel(ctx)
			f := &feeder{
				route: route{q.queueKey, at}, replica: d.replicaAt(at, Type(d.o.Namespace, q.appID)),
				queue: q, cancel: cancel, changed: make(chan struct{}, 1),
			}
			q.feeders[at] = f
			d.working.Go(func() { d.feed(ctx, f) })
		}
	}
	var feederErr error
	reachable := false
	for at, f := range q.feeders {
		if lookupErr == nil && !slices.Contains(replicas, at) {
			f.cancel()
			delete(q.feeders, at)
			q.signal()
			continue
		}
		feederErr = cmp.Or(feederErr, f.err)
		reachable = reachable || f.err == nil
	}
	if lookupErr == nil && reachable {
		q.err, q.failures = nil, 0
		return "", nil
	}
	q.err = cmp.Or(lookupErr, feederErr)
	if q.failures == 0 {
		q.firstFailure = time.Now()
	}
	q.failures++
	if q.failures < warnAfter || mayBeRestart(q.err, q.firstFailure) || time.Since(q.warned) < warnEvery {
		return "", nil
	}
	q.warned = time.Now()
	return q.anyLane().oldest().group.id, q.err
}
