package simulation

import (
	"slices"
	"time"
)

// The fault of releases that remove a workflow and add it again.

const (
	workflowIsReleased = "a workflow is rolled back and released again"
	// releasedWorkflow is a name of the interpreter that some releases lack. It also begins the IDs of its stories.
	releasedWorkflow = "refund"
)

var releaseRepeats = rule{2, "a release has repeated an activity"}

// releaseWorkflow rolls an app out without a workflow, and then with it. Instances begin before, during and between the
// two rollouts. All must have the model's result.
func releaseWorkflow(o *outage) {
	a := o.app()
	rollOut := func(lacksWorkflow bool) {
		for range 3 {
			o.beginRefund(a)
		}
		time.Sleep(o.between(0, 3*time.Second))
		o.world.withdraw(a, lacksWorkflow)
		a.rollOut(o.between(time.Second, 8*time.Second))
	}
	rollOut(true)
	o.until(func() { rollOut(false) })
}

// withdraw says whether the pods of an app that start from now on lack the released workflow.
func (w *world) withdraw(a *app, isWithdrawn bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.withdrawals[a]
	all.set(isWithdrawn)
	w.withdrawals[a] = all
}

func (p *pod) hasReleasedWorkflow() bool {
	w := p.app.world
	w.mu.Lock()
	defer w.mu.Unlock()
	return !slices.ContainsFunc(w.withdrawals[p.app], func(s span) bool {
		return !p.started.Before(s.from) && (s.to.IsZero() || p.started.Before(s.to))
	})
}

// beginRefund starts a story of the released workflow within the next seconds.
func (o *outage) beginRefund(a *app) {
	s := o.newStory(a)
	s.id = releasedWorkflow + s.id
	o.world.clients.Go(func() {
		time.Sleep(s.between(0, pick(s.dice, 0, 10*time.Second)))
		if s.has(scheduledFlows) && s.chance(25) {
			s.workflowByJob()
			return
		}
		payments := s.healthyActivities(2, 0)
		pause := step{Op: opSleep, Number: 3, Time: s.between(time.Second, 15*time.Second)}
		child := step{Op: opChild, Number: 4, App: a.id, Steps: payments[1:]}
		s.launch(s.adopt(program{Steps: []step{payments[0], pause, child}}))
		s.expect(releaseRepeats, func() string {
			runs := o.world.findRuns(func(r *workerRun) bool { return r.kind == activityRun && storyOf(r.instance) == s.id })
			return unless(len(runs) <= len(payments) || !o.isOnlyObstacle(), "%s has paid %d times, not %d", s.id, len(runs), len(payments))
		})
	})
}
