package activity

import (
	"cmp"
	"container/list"
	"context"
	"math"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// maxActive limits the activities of one instance that run or wait in a queue, so that a large fan-out does not hold up
// other instances. Of a fan-out of 5,000, for example, 4,000 begin in group.held.
const maxActive = 1000

// group has the unfinished tasks of one instance.
type group struct {
	id     string
	starts []*start // in the order of start.compare
	// held has the tasks beyond maxActive, and the tasks that wait for the end of a suspension.
	held      []*start
	suspended bool
	// running counts the starts with a goroutine.
	running int
	warned  int64 // in Unix seconds
}

// start is the dispatcher's record of a task. A start is in one of three states: it has a goroutine, is in a queue, or is
// in group.held. A sidecar may have very many queued starts, so the fields that only attempts need are in tries.
type start struct {
	group       *group
	executionID string
	generation  uint64
	taskID      int32
	attempt     int32
	// recovered says that an earlier owner or attempt may have started the task. While tries is set, tries.mayRun says so
	// instead.
	recovered bool
	// released is set while the sidecar does not own the instance, and forgotten once the start has left its group.
	released, forgotten bool
	// settled says that the instance needs no result, so that the current attempt is the last.
	settled bool
	// held says that the start is in group.held.
	held bool
	// inputBytes is the size of a waiting task's input. It counts for dispatcher.inputBytes, unless lacksInput says that
	// stowInput has dropped the input.
	inputBytes int32
	lacksInput bool
	// kept has the task's input once the history is about to be deleted, and is nil before. See Runner.KeepInputs.
	kept *protos.ActivityInvocation
	// end is nil until the task's execution has ended.
	end *ending
	// since is when the task began to wait or to fail.
	since time.Time

	// task is nil while the start is queued. Then encoded has the serialized task, and place is its element of lane.starts.
	task    *Task
	encoded []byte
	lane    *lane
	place   *list.Element
	// tries is nil before the first attempt. A queued start keeps its tries only after a failed attempt or a missed slot.
	tries *tries
}

// tries describes the attempts at a task.
type tries struct {
	// cancel ends the goroutine, and is nil without one.
	cancel context.CancelFunc
	// sent is when the current attempt went to a replica, or zero.
	sent     time.Time
	replica  placementclient.Host
	failures int
	err      error
	// firstFailure is the time of the first of the failures.
	firstFailure time.Time
	// hasResult says that the current attempt has ended with a result, which the goroutine delivers.
	hasResult bool
	// rereadInSlot says that an attempt with a reservation has had to read the input first.
	rereadInSlot bool
	// unparked ends the wait of a parked task, and is nil if the task has never been parked.
	unparked chan struct{}

	// The remaining fields belong to the goroutine.

	pauses backoff.Doubling
	// mayRun says that some replica may have the task. doubtSince is when a replica first failed to respond to find, or zero.
	mayRun     bool
	doubtSince time.Time
}

func (s *start) key(appID string) key {
	return key{appID, s.group.id, s.executionID, s.generation, s.taskID, s.attempt}
}

func (s *start) compare(k key) int {
	return cmp.Or(cmp.Compare(s.taskID, k.taskID), cmp.Compare(s.generation, k.generation), cmp.Compare(s.executionID, k.executionID), cmp.Compare(s.attempt, k.attempt))
}

func (s *start) hasGoroutine() bool { return s.tries != nil && s.tries.cancel != nil }

// startOf returns the start of a task of this app, or nil. The caller holds mu.
func (d *dispatcher) startOf(k key) *start {
	if g := d.instances[k.instanceID]; g != nil {
		if i, found := slices.BinarySearchFunc(g.starts, k, (*start).compare); found {
			return g.starts[i]
		}
	}
	return nil
}

// targetOf returns the app and the name of a start. The caller holds mu.
func (d *dispatcher) targetOf(s *start) queueKey {
	if s.lane != nil {
		return s.lane.queue.queueKey
	}
	return d.queueKeyOf(s.task)
}

// add implements Runner.Start.
func (d *dispatcher) add(t Task) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.life.Err() != nil {
		return
	}
	g := d.instances[t.InstanceID]
	if g == nil {
		g = &group{id: t.InstanceID}
		d.instances[g.id] = g
	}
	d.suspendGroup(g, t.Suspended)
	k := t.key(d.o.AppID)
	i, found := slices.BinarySearchFunc(g.starts, k, (*start).compare)
	if found {
		g.starts[i].released = false
		g.starts[i].settled = false
		g.starts[i].end = nil // A restore of the store can undo an end.
		return
	}
	t.Key = boundedKey(t.Key)
	s := &start{
		group: g, executionID: k.executionID, generation: k.generation, taskID: k.taskID, attempt: k.attempt,
		recovered: t.Recovered, since: d.o.Clock.Now(), task: &t,
	}
	g.starts = slices.Insert(g.starts, i, s)
	// A recovered task may be running, so it is looked for even during a suspension.
	heldBack := g.suspended && !s.recovered
	if heldBack || len(g.starts)-len(g.held) > maxActive {
		d.hold(s)
		return
	}
	d.activate(s)
}

// hold makes a task wait in its group. It has no goroutine, and is in no queue. The caller holds mu.
func (d *dispatcher) hold(s *start) {
	if s.tries != nil {
		s.recovered = s.tries.mayRun
		s.tries = nil
	}
	d.stowInput(s)
	s.held = true
	s.since = d.o.Clock.Now()
	s.group.held = append(s.group.held, s)
	d.countWaiting(s, 1)
}

// activateHeld activates as many held tasks as a group may have. The caller holds mu.
func (d *dispatcher) activateHeld(g *group) {
	for !g.suspended && len(g.held) > 0 && len(g.starts)-len(g.held) < maxActive {
		next := g.held[0]
		g.held[0] = nil
		g.held = g.held[1:]
		d.countWaiting(next, -1)
		next.held = false
		d.activate(next)
	}
}

// activate attempts a task at once, or queues it if older tasks wait for a slot or for the store. The caller holds mu.
func (d *dispatcher) activate(s *start) {
	othersWait := d.queues[d.queueKeyOf(s.task)] != nil || d.transfers.Waiting(classOf(s.task.name())) > 0
	if !s.recovered && (othersWait || s.lacksInput) {
		if _, err := d.actorOf(s.task); err == nil {
			d.enqueue(s)
			return
		}
	}
	d.spawn(s, nil)
}

// spawn gives a task its goroutine. offered may be nil. The caller holds mu.
func (d *dispatcher) spawn(s *start, offered *slot) {
	if d.life.Err() != nil {
		return
	}
	d.uncountInput(s)
	if s.tries == nil {
		s.tries = &tries{pauses: newPauses(), mayRun: s.recovered}
	}
	ctx, cancel := context.WithCancel(d.life)
	s.tries.cancel = cancel
	s.group.running++
	d.running++
	d.working.Go(func() {
		goroutine.GrowStack()
		d.runUntilDelivered(ctx, s, offered)
	})
}

func newPauses() backoff.Doubling {
	return backoff.Doubling{First: firstPause, Longest: longestPause, Jitter: true}
}

// countWaiting adds change, which is 1 or -1, to the count of starts without a goroutine. A start that waits for the end
// of a suspension does not count. The caller holds mu.
func (d *dispatcher) countWaiting(s *start, change int) {
	if s.held && s.group.suspended {
		return
	}
	target := d.targetOf(s)
	d.waiting[target] += change
	if d.waiting[target] == 0 {
		delete(d.waiting, target)
	}
}

// forget removes a start, and activates a held one in its place. The caller holds mu.
func (d *dispatcher) forget(s *start) {
	if s.forgotten {
		return
	}
	g := s.group
	d.giveUp(s)
	i, _ := slices.BinarySearchFunc(g.starts, s.key(d.o.AppID), (*start).compare)
	g.starts = slices.Delete(g.starts, i, i+1)
	if s.held {
		g.held = slices.DeleteFunc(g.held, func(other *start) bool { return other == s })
	}
	d.activateHeld(g)
	if len(g.starts) == 0 {
		delete(d.instances, g.id)
	}
}

// giveUp takes a start out of its queue, or ends its goroutine. The caller holds mu, and removes it from its group.
func (d *dispatcher) giveUp(s *start) {
	s.forgotten = true
	d.countDrained(s)
	d.uncountInput(s)
	if s.held {
		d.countWaiting(s, -1)
	}
	if s.lane != nil {
		d.dequeue(s)
	}
	if s.hasGoroutine() {
		s.tries.cancel()
	}
}

// prune gives up the tasks of a group, or only those without a goroutine. The caller holds mu.
func (d *dispatcher) prune(g *group, all bool) {
	g.held = nil
	g.starts = slices.DeleteFunc(g.starts, func(s *start) bool {
		if all || !s.hasGoroutine() {
			d.giveUp(s)
		}
		return s.forgotten
	})
	if len(g.starts) == 0 {
		delete(d.instances, g.id)
	}
}

// moved implements Runner.Moved.
func (d *dispatcher) moved(gone func(instanceID string) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, g := range d.instances {
		if !gone(id) {
			continue
		}
		d.reportLost(g)
		d.prune(g, false)
		for _, s := range g.starts {
			wasWithdrawn := s.mustNotStart()
			s.released = true
			s.unpark()
			// The next owner could not cancel a task that waits at a replica for this sidecar's call.
			if !wasWithdrawn && !s.tries.sent.IsZero() {
				d.withdraw(s)
			}
		}
	}
}

// cancel implements Runner.Cancel.
func (d *dispatcher) cancel(instanceID string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if g := d.instances[instanceID]; g != nil {
		d.prune(g, true)
	}
}

// cancelAll implements Runner.CancelAll.
func (d *dispatcher) cancelAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, g := range d.instances {
		d.reportLost(g)
		d.prune(g, true)
	}
}

// settled implements Runner.Settled.
func (d *dispatcher) settled(instanceID, executionID string, generation uint64, taskID int32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.instances[instanceID]
	if g == nil {
		return
	}
	// The result may be that of any attempt.
	from, _ := slices.BinarySearchFunc(g.starts, key{d.o.AppID, instanceID, executionID, generation, taskID, 0}, (*start).compare)
	to, _ := slices.BinarySearchFunc(g.starts, key{d.o.AppID, instanceID, executionID, generation, taskID, math.MaxInt32}, (*start).compare)
	for i := to - 1; i >= from; i-- {
		s := g.starts[i]
		if !s.hasGoroutine() {
			d.forget(s)
			continue
		}
		isWithdrawn := s.mustNotStart()
		s.settled = true
		s.unpark()
		if s.mayWaitAtReplica() && !isWithdrawn {
			d.withdraw(s)
		}
	}
}

// watchOtherApps returns a function that reports whether any task that another app has at the moment is still there, or is
// being delivered.
func (d *dispatcher) watchOtherApps() (remains func() bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	isSent := func(s *start) bool { return !s.forgotten && s.hasGoroutine() && !s.tries.sent.IsZero() }
	var watched []*start
	for _, g := range d.instances {
		for _, s := range g.starts {
			if isSent(s) && d.targetOf(s).appID != d.o.AppID {
				watched = append(watched, s)
			}
		}
	}
	return func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return slices.ContainsFunc(watched, isSent)
	}
}

// onlyQueued implements Runner.OnlyQueued.
func (d *dispatcher) onlyQueued(instanceID string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.instances[instanceID]
	return g != nil && g.running == 0
}

// unfinished implements Runner.Unfinished.
func (d *dispatcher) unfinished(instanceID string) []Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.instances[instanceID]
	if g == nil {
		return nil
	}
	all := make([]Status, len(g.starts))
	for i, s := range g.starts {
		all[i] = d.statusOf(s)
	}
	return all
}

// statusOf describes a start. The caller holds mu.
func (d *dispatcher) statusOf(s *start) Status {
	status := Status{TaskID: s.taskID, AppID: d.targetOf(s).appID, Queued: !s.hasGoroutine(), Since: s.since}
	if t := s.tries; t != nil {
		status.Failures, status.Err = t.failures, t.err
		if !t.sent.IsZero() {
			status.Replica, status.Local, status.Since = t.replica.Address, t.replica.Local, t.sent
		}
	}
	if s.lane != nil && s.lane.queue.err != nil {
		status.Failures += s.lane.queue.failures
		status.Err = s.lane.queue.err
	}
	if l := d.laneOf(s); l != nil && l.rests() {
		status.KeyLimit = l.refusal.Limit
	}
	return status
}
