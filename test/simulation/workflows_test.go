package simulation

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// The stories of workflows. The IDs of all instances of a story begin with its own, and a hyphen or an underscore.

// tree is what the invariants need to know of a story's instances.
type tree struct {
	program program
	// terminated and purged say that a client has asked for that.
	terminated, purged bool
	// delivered says that a subscription or a job starts the root, and raisedByEvent that a subscription may reach it later.
	delivered, raisedByEvent bool
	// began is before the story's first request.
	began time.Time
	// crashes counts the workers that the story has killed, which it does until it isRepaired.
	crashes    int
	isRepaired bool
	// starts has the acknowledged requests that have started the root, with orderingKey.
	starts      []span
	orderingKey string
}

func (s *story) drawProgram(mayWait bool) program {
	g := &generator{dice: s.dice, settings: s.world.settings, mayWait: mayWait, budget: 10}
	if s.inBurst {
		g.budget = 1
	}
	if s.mayQueue() { // The times of the instances in a queue add up.
		g.budget = 3
		g.features = maps.Clone(g.features)
		g.features[longTimers] = false
	}
	p := program{Steps: g.program(s.app, 0)}
	if padding := s.padding(); padding != "" {
		p.Results = []string{padding}
	}
	p.Fails = s.chance(10)
	return s.adopt(p)
}

// adopt makes a program that of the story, and returns it.
func (s *story) adopt(p program) program {
	if s.has(keys) && p.Tenant == "" {
		p.Tenant = pick(s.dice, tenants...)
	}
	s.changeTree(func(t *tree) { t.program, t.began = p, time.Now() })
	return p
}

func (s *story) changeTree(change func(*tree)) { s.world.changeTree(s.id, change) }

func (w *world) changeTree(instanceID string, change func(*tree)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.trees[storyOf(instanceID)]
	change(&t)
	w.trees[storyOf(instanceID)] = t
}

func storyOf(instanceID string) string { return instanceID[:strings.IndexAny(instanceID+"_", "-_")] }

func (w *world) treeOf(instanceID string) tree {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.trees[storyOf(instanceID)]
}

func (s *story) instances() []*instance {
	return s.world.ledger.find(func(in *instance) bool { return storyOf(in.id) == s.id })
}

func (s *story) workflowByAPI() { s.start(s.drawProgram(true)) }

// wideWorkflow is a fan-out of many timers, or of many children with a timer each.
func (s *story) wideWorkflow() {
	all, inChildren := step{Op: opAll}, s.chance(30)
	for n := range s.number(50, 100) {
		next := step{Op: opSleep, Number: n, Time: s.drawDelay() + busyTime/2}
		if inChildren {
			next = step{Op: opChild, Number: n, App: s.app.id, Steps: []step{next}}
		}
		all.Steps = append(all.Steps, next)
	}
	s.start(s.adopt(program{Steps: []step{all}}))
}

// crowd has more activities and turns at once than the limits allow.
func (s *story) crowd() {
	all := step{Op: opAll, Steps: s.healthyActivities(s.number(3, 5), time.Second)}
	for n := range s.number(2, 4) {
		all.Steps = append(all.Steps, step{Op: opChild, Number: 10 + n, App: s.app.id})
	}
	p := s.adopt(program{Steps: []step{all}})
	if !s.has(suspension) || s.chance(30) {
		s.start(p)
		return
	}
	s.launch(p)
	time.Sleep(s.between(0, time.Second)) // most activities still wait
	s.suspend()
}

// startTwice expects that the ID of an active instance cannot be used. A fault could hold the request until that has ended.
func (s *story) startTwice() {
	s.launch(s.adopt(program{Steps: []step{{Op: opSleep, Time: promptBound}}}))
	time.Sleep(s.between(0, promptBound/2))
	s.expectStatus(s.try(http.MethodPost, workflowapi.Path, toJSON(workflowapi.StartRequest{Name: "run", ID: s.id})), http.StatusConflict)
}

// earlyEvent sends an event before the instance waits for it, and perhaps continues as new. The instance outlasts a
// redelivery of the event.
func (s *story) earlyEvent() {
	steps := []step{{Op: opSleep, Number: 1, Time: 2 * time.Second}, {Op: opWait, Number: 3, Time: -1}}
	if s.has(targets) {
		steps = append(steps, step{Op: opSleep, Number: 4, Time: ackWait + promptBound})
	}
	if s.chance(50) {
		steps = slices.Insert(steps, 1, step{Op: opContinue, Number: 2})
	}
	if !s.launchAt(s.adopt(program{Steps: steps}), time.Time{}).refused() {
		s.raise()
	}
}

// lateResult has a child whose result arrives in the next execution, which has another child with the same step number.
// A fault could keep the first one from starting.
func (s *story) lateResult() {
	sleep := func(seconds int) step { return step{Op: opSleep, Time: time.Duration(seconds) * time.Second} }
	s.launch(s.adopt(program{Steps: []step{
		{Op: opSpawn, Number: 1, App: s.app.id, Steps: []step{sleep(4)}}, sleep(2), {Op: opContinue},
		{Op: opChild, Number: 2, App: s.app.id, Steps: []step{sleep(4), sleep(1)}},
	}}))
}

// largeEvent expects that an event which an instance has consumed is no backlog, even while a child runs. The event has
// more than half of a history's capacity. The story needs a history without faults, which could repeat it.
func (s *story) largeEvent() {
	child := step{Op: opSpawn, Number: 2, App: s.app.id, Steps: []step{{Op: opSleep, Number: 3, Time: busyTime}}}
	wait := step{Op: opWait, Time: -1}
	s.launch(s.adopt(program{Steps: []step{child, wait, s.healthyActivities(1, 0)[0], wait}}))
	for _, digits := range []int{2 << 20, 1} {
		time.Sleep(promptBound / 2)
		s.act(workflowapi.Raise, workflowapi.ActionRequest{Event: signal, Data: new(toJSON(signal + strings.Repeat("0", digits)))})
		await(shortBound, func() bool { return len(s.activityRuns()) > 0 })
	}
}

// activityRuns returns those of the story's first instance.
func (s *story) activityRuns() []workerRun {
	return s.world.findRuns(func(r *workerRun) bool { return r.kind == activityRun && r.instance == s.id })
}

// startsActivityAfter reports whether the instance has started one that was not yet on its way at some time, without a fault.
func (s *story) startsActivityAfter(t time.Time) bool {
	return slices.ContainsFunc(s.activityRuns(), func(r workerRun) bool {
		return r.from.After(t.Add(time.Second)) && s.world.isUndisturbed(s.world.treeOf(s.id).began, r.from)
	})
}

func (s *story) start(p program) {
	var startTime time.Time
	if s.has(startTimes) && s.chance(50) {
		startTime = time.Now().Add(s.drawDelay())
	}
	if o := s.launchAt(p, startTime); !o.refused() {
		s.accompany(p)
	}
}

func (s *story) launch(p program) { s.launchAt(p, time.Time{}) }

// launchAt starts the story's instance through the API. The start time may be zero.
func (s *story) launchAt(p program, startTime time.Time) outcome {
	w := s.world
	o, success := s.sendStart(p, startTime)
	s.expectStatus(o, success)
	if w.ledger.get(s.id) == nil && s.keptByStore(o) {
		w.violate(notStored, "the start of %s", s.id)
	}
	if o.acknowledged() && s.wasFull(o) {
		w.violate(quotaExceeded, "%s has started in a full namespace", s.id)
	}
	s.expect(notStarted, func() string {
		root := w.ledger.get(s.id)
		switch {
		case root == nil:
			return unless(!s.keptByStore(o), "%s", s.id)
		case o.refused():
			w.violate(refusedButDone, "%s", s.id)
		case !root.begun.IsZero() && root.begun.Before(startTime) && (root.status() != "TERMINATED" || root.turns > 1):
			w.violate(startedEarly, "%s has begun at %s, and not at %s", root, w.clock(root.begun), w.clock(startTime))
		}
		return ""
	})
	return o
}

// expectPromptStart runs whenever the story's expectations do. due is the time at which its first instance must start.
func (s *story) expectPromptStart(due time.Time, root *instance) {
	if root.started.Before(due.Truncate(time.Microsecond)) { // the precision of the scheduler
		s.world.violate(firedEarly, "%s was due at %s, and has started at %s", root, s.world.clock(due), s.world.clock(root.started))
	}
	if root.starts == 1 {
		s.world.noteDelay(delay{span: span{due, root.started}, what: "the start of " + root.String(), apps: []*app{s.app}})
	}
}

func (s *story) workflowByEvent() {
	p := s.drawProgram(false)
	s.changeTree(func(t *tree) { t.delivered = true })
	published := s.publish(s.app, startTopic, map[string]any{"id": s.id, "input": p})
	s.expect(notStarted, func() string {
		root := s.world.ledger.get(s.id)
		if root != nil {
			s.expectPromptStart(published.sent.Add(published.delay), root)
		}
		return unless(root != nil || !published.kept(theStore), "%s, by an event", s.id)
	})
}

func (s *story) workflowByJob() {
	p := s.drawProgram(false)
	s.changeTree(func(t *tree) { t.delivered = true })
	after := s.drawDelay()
	job, firings := s.drawJob(after)
	job["data"] = map[string]any{"dapr.io/startWorkflow": map[string]string{"name": workflowOf(s.id), "overlap": "start"}, "input": p}
	o := s.post("/v1.0/jobs/"+s.id, job)
	s.expect(notStarted, func() string {
		started := slices.DeleteFunc(s.instances(), func(in *instance) bool { return in.id != in.root() })
		roots := len(started)
		if roots > 0 && !slices.ContainsFunc(started, func(in *instance) bool { return in.starts > 1 }) {
			s.expectPromptStart(o.sent.Add(after), slices.MinFunc(started, func(a, b *instance) int { return a.started.Compare(b.started) }))
		}
		if roots > firings {
			s.world.violate(startedTwice, "the job %s has started %d instances, not %d", s.id, roots, firings)
		}
		return unless(roots >= firings || !s.kept(o, theScheduler, theStore), "the job %s has started %d instances, not %d", s.id, roots, firings)
	})
}

// list reads small pages slowly, and expects each instance that exists throughout exactly once.
func (s *story) list() {
	w := s.world
	for range 3 {
		began := time.Now()
		name := pick(s.dice, "", "run")
		listed, _, complete := s.readList(workflowapi.Query{Limit: s.number(1, 3), Name: name}, 3*time.Second)
		if !complete || w.mayHaveForgotten(theStore, began, time.Now()) {
			continue
		}
		// An instance that reuses an ID during the list may have its predecessor's position.
		placed := slices.DeleteFunc(slices.Clone(listed), func(l workflowapi.Instance) bool {
			in := w.ledger.get(l.ID)
			return in != nil && in.starts > 1 && in.started.After(began)
		})
		if !slices.IsSortedFunc(placed, func(a, b workflowapi.Instance) int { return positionOf(b).Compare(positionOf(a)) }) {
			w.violate(listDisagrees, "the list that began at %s does not have the newest first", w.clock(began))
		}
		for _, in := range w.ledger.find(func(in *instance) bool { return in.app == s.app.name() && (name == "" || name == workflowOf(in.id)) }) {
			throughout := in.starts == 1 && in.started.Before(began) && in.exists()
			times := len(slices.DeleteFunc(slices.Clone(listed), func(l workflowapi.Instance) bool { return l.ID != in.id }))
			if throughout && times != 1 {
				w.violate(listMisses, "%s is %d times in the list that began at %s", in, times, w.clock(began))
			}
		}
		time.Sleep(s.between(0, 5*time.Second))
	}
}

func positionOf(in workflowapi.Instance) time.Time { return cmp.Or(in.FirstCreated, in.Created) }

// readList returns the instances of all pages, and the total that the first has given.
func (s *story) readList(q workflowapi.Query, longestPause time.Duration) (all []workflowapi.Instance, total int, complete bool) {
	for {
		o := s.request(http.MethodGet, workflowapi.Path+"?"+q.Values().Encode(), "")
		var page workflowapi.Page
		if !o.acknowledged() || json.Unmarshal([]byte(o.body), &page) != nil {
			return nil, 0, false
		}
		if q.Token == "" {
			total = page.Total
		}
		all = append(all, page.Instances...)
		if q.Token = page.Token; q.Token == "" {
			return all, total, true
		}
		time.Sleep(s.between(0, longestPause))
	}
}
