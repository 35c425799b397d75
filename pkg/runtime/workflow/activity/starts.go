package activity

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/internal/system/goroutine"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// maxActive limits the activities of one instance that run or wait in a queue. The others wait for these, so that a
// large fan-out does not hold up other instances.
const maxActive = 1000

// group has the unfinished tasks of one instance.
type group struct {
	id     string
	starts []*start // in the order of start.compare
	// held are those beyond maxActive, and those that wait for the end of a suspension.
	held      []*start
	suspended bool
	// running counts the starts with a goroutine.
	running int
	warned  int64 // in Unix seconds
}

// start is a task on the side of its instance. It has a goroutine, or is in a queue, or is in group.held. A sidecar
// may have very many in queues, so the fields that these need are few.
type start struct {
	group       *group
	executionID string
	generation  uint64
	taskID      int32
	// recovered is Task.Recovered, until tries.mayRun replaces it.
	recovered bool
	// released is set while the sidecar does not own the instance, and forgotten once the start has left its group.
	released, forgotten bool
	// held says that it is in group.held.
	held bool
	// inputBytes is the size of the input that counts for Runner.inputBytes, or that it lacks. See stowInput.
	inputBytes int32
	lacksInput bool
	// kept is nil while the history has its input. See KeepInputs.
	kept *protos.ActivityInvocation
	// end is nil until its execution has ended.
	end *ending
	// since is when it began to wait or to fail.
	since time.Time

	// task is nil in a queue. There, encoded has it, and place is its element.
	task    *Task
	encoded []byte
	lane    *lane
	place   *list.Element
	// tries is nil before the first attempt, and in a queue unless it has something to remember.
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
	// atLimit says that the current attempt is withdrawn, because its execution has ended and its activity is at a limit.
	atLimit bool
	// reviews counts the times that reviewEnded has found no such limit.
	reviews int
	// rereadInSlot says that an attempt with a reservation has had to read the input first.
	rereadInSlot bool

	// The remaining fields belong to the goroutine.

	pauses backoff.Doubling
	// mayRun says that some replica may have the task, and doubtSince since when one of them has not responded that.
	mayRun     bool
	doubtSince time.Time
}

func (s *start) key(appID string) key {
	return key{appID, s.group.id, s.executionID, s.generation, s.taskID}
}

func (s *start) compare(k key) int {
	return cmp.Or(cmp.Compare(s.taskID, k.taskID), cmp.Compare(s.generation, k.generation), cmp.Compare(s.executionID, k.executionID))
}

func (s *start) hasGoroutine() bool { return s.tries != nil && s.tries.cancel != nil }

// startOf returns the start of a task of this app, or nil. The caller holds mu.
func (r *Runner) startOf(k key) *start {
	if g := r.instances[k.instanceID]; g != nil {
		if i, found := slices.BinarySearchFunc(g.starts, k, (*start).compare); found {
			return g.starts[i]
		}
	}
	return nil
}

// targetOf returns the app and the name of a start. The caller holds mu.
func (r *Runner) targetOf(s *start) queueKey {
	if s.lane != nil {
		return s.lane.queue.queueKey
	}
	return r.queueKeyOf(s.task)
}

// Start makes an activity run until there is a result for Options.Deliver, unless it runs already. It does not wait.
// An activity that can never run, because it is denied or too large, gets a TaskFailed.
func (r *Runner) Start(t Task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.life.Err() != nil {
		return
	}
	g := r.instances[t.InstanceID]
	if g == nil {
		g = &group{id: t.InstanceID}
		r.instances[g.id] = g
	}
	r.setSuspended(g, t.Suspended)
	k := t.key(r.o.AppID)
	i, found := slices.BinarySearchFunc(g.starts, k, (*start).compare)
	if found {
		g.starts[i].released = false
		g.starts[i].end = nil // A restore of the store can undo an end.
		delete(r.ended, g.starts[i])
		return
	}
	t.Key = boundedKey(t.Key)
	s := &start{
		group: g, executionID: k.executionID, generation: k.generation, taskID: k.taskID, recovered: t.Recovered, since: r.o.Clock.Now(), task: &t,
	}
	g.starts = slices.Insert(g.starts, i, s)
	// A recovered task may be running, so it is looked for even during a suspension.
	heldBack := g.suspended && !s.recovered
	if heldBack || len(g.starts)-len(g.held) > maxActive {
		r.hold(s)
		return
	}
	r.activate(s)
}

// hold makes a task wait in its group. It has no goroutine, and is in no queue. The caller holds mu.
func (r *Runner) hold(s *start) {
	if s.tries != nil {
		s.recovered = s.tries.mayRun
		s.tries = nil
	}
	r.stowInput(s)
	s.held = true
	s.since = r.o.Clock.Now()
	s.group.held = append(s.group.held, s)
	r.countWaiting(s, 1)
}

// activateHeld activates as many held tasks as a group may have. The caller holds mu.
func (r *Runner) activateHeld(g *group) {
	for !g.suspended && len(g.held) > 0 && len(g.starts)-len(g.held) < maxActive {
		next := g.held[0]
		g.held[0] = nil
		g.held = g.held[1:]
		r.countWaiting(next, -1)
		next.held = false
		r.activate(next)
	}
}

// activate tries a task at once, unless older ones wait for a slot or for the store. The caller holds mu.
func (r *Runner) activate(s *start) {
	othersWait := r.queues[r.queueKeyOf(s.task)] != nil || r.transfers.Waiting(classOf(s.task.name())) > 0
	if !s.recovered && (othersWait || s.lacksInput) {
		if _, err := r.actorOf(s.task); err == nil {
			r.enqueue(s)
			return
		}
	}
	r.spawn(s, nil)
}

// spawn gives a task its goroutine. offered may be nil. The caller holds mu.
func (r *Runner) spawn(s *start, offered *slot) {
	if r.life.Err() != nil {
		return
	}
	r.uncountInput(s)
	if s.tries == nil {
		s.tries = &tries{pauses: newPauses(), mayRun: s.recovered}
	}
	ctx, cancel := context.WithCancel(r.life)
	s.tries.cancel = cancel
	s.group.running++
	r.running++
	r.working.Go(func() {
		goroutine.GrowStack()
		r.runUntilDelivered(ctx, s, offered)
	})
}

func newPauses() backoff.Doubling {
	return backoff.Doubling{First: firstPause, Longest: longestPause, Jitter: true}
}

// countWaiting notes that a start begins or ends to wait without a goroutine. One that waits for the end of a
// suspension does not count. The caller holds mu.
func (r *Runner) countWaiting(s *start, change int) {
	if s.held && s.group.suspended {
		return
	}
	target := r.targetOf(s)
	r.waiting[target] += change
	if r.waiting[target] == 0 {
		delete(r.waiting, target)
	}
}

// forget removes a start, and activates a held one in its place. The caller holds mu.
func (r *Runner) forget(s *start) {
	if s.forgotten {
		return
	}
	g := s.group
	r.giveUp(s)
	i, _ := slices.BinarySearchFunc(g.starts, s.key(r.o.AppID), (*start).compare)
	g.starts = slices.Delete(g.starts, i, i+1)
	if s.held {
		g.held = slices.DeleteFunc(g.held, func(other *start) bool { return other == s })
	}
	r.activateHeld(g)
	if len(g.starts) == 0 {
		delete(r.instances, g.id)
	}
}

// giveUp takes a start out of its queue, or ends its goroutine. The caller holds mu, and removes it from its group.
func (r *Runner) giveUp(s *start) {
	s.forgotten = true
	r.uncountInput(s)
	delete(r.ended, s)
	if s.held {
		r.countWaiting(s, -1)
	}
	if s.lane != nil {
		r.dequeue(s)
	}
	if s.hasGoroutine() {
		s.tries.cancel()
	}
}

// prune gives up the tasks of a group, or only those without a goroutine. The caller holds mu.
func (r *Runner) prune(g *group, all bool) {
	g.held = nil
	g.starts = slices.DeleteFunc(g.starts, func(s *start) bool {
		if all || !s.hasGoroutine() {
			r.giveUp(s)
		}
		return s.forgotten
	})
	if len(g.starts) == 0 {
		delete(r.instances, g.id)
	}
}

// Moved says that this sidecar no longer owns some instances. Their activities are not started or repeated from here,
// until Start names them again. Those that run go on, and their results are delivered. gone must not block.
func (r *Runner) Moved(gone func(instanceID string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, g := range r.instances {
		if !gone(id) {
			continue
		}
		r.prune(g, false)
		for _, s := range g.starts {
			wasWithdrawn := s.mustNotStart()
			s.released = true
			// The next owner could not cancel a task that waits at a replica for this sidecar's call.
			if !wasWithdrawn && !s.tries.sent.IsZero() {
				r.withdraw(s)
			}
		}
	}
}

// Cancel gives up the activities of an instance that was terminated or purged. Those that no worker has yet do not run.
func (r *Runner) Cancel(instanceID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.instances[instanceID]; g != nil {
		r.prune(g, true)
	}
}

// CancelAll is Cancel for all instances.
func (r *Runner) CancelAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range r.instances {
		r.prune(g, true)
	}
}

// Settled says that an instance has the result of a task. If the task is queued or held, the result is that of a run
// which a former owner has started, and the task does not run again.
func (r *Runner) Settled(instanceID, executionID string, generation uint64, taskID int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.startOf(key{r.o.AppID, instanceID, executionID, generation, taskID}); s != nil && !s.hasGoroutine() {
		r.forget(s)
	}
}

// OnlyQueued reports whether an instance has unfinished activities, and all of them are Status.Queued.
func (r *Runner) OnlyQueued(instanceID string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.instances[instanceID]
	return g != nil && g.running == 0
}

// Unfinished describes the started activities of an instance, in the order of their numbers.
func (r *Runner) Unfinished(instanceID string) []Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.instances[instanceID]
	if g == nil {
		return nil
	}
	all := make([]Status, len(g.starts))
	for i, s := range g.starts {
		all[i] = r.statusOf(s)
	}
	return all
}

// statusOf describes a start. The caller holds mu.
func (r *Runner) statusOf(s *start) Status {
	status := Status{TaskID: s.taskID, AppID: r.targetOf(s).appID, Queued: !s.hasGoroutine(), Since: s.since}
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
	if l := r.laneOf(s); l != nil && l.rests() {
		status.KeyLimit = l.refusal.Limit
	}
	return status
}
