package simulation

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// A limit must hold nothing that it cannot use. One story of a history calls the activity "paced", which has a rate.

var (
	startedAfterEnd = rule{5, "a queued activity has outlived the failure of its instance"}
	droppedAtEnd    = rule{3, "a queued activity of a completed instance has not run"}
	replicaIdle     = rule{5, "a replica was idle while activities waited for an unused rate"}
)

const (
	paced = "paced"
	// The activity has one of the first two rates, and a reload replaces slowRate with raisedRate.
	quickRate, slowRate, raisedRate = "1/1s", "1/31s", "9/31s"
	// longActivity keeps a replica busy. Meanwhile, no other may be idle for idleBound.
	longActivity, idleBound = 9 * time.Second, 6 * time.Second
	// backlogTime is enough to wake an app, and to run three activities at slowRate.
	backlogTime = 2 * time.Minute
)

// drawQueues chooses the story of a history, and adds its rate to the Configuration.
func (s *settings) drawQueues(d *dice) {
	rate := slowRate
	switch {
	case d.chance(60) && !s.has(limits):
		s.queueStory, rate = (*story).busyReplica, quickRate
		s.features[limits] = true
		s.limits = map[runKind]limit{activityRun: {most: 1}}
		s.workflow["maxConcurrentActivityInvocations"] = 1
	case d.chance(70) && !s.has(encryption): // A reload would also rotate the keys.
		s.queueStory = (*story).raisedLimit
	default:
		s.queueStory = (*story).abandonedQueue
	}
	others, _ := s.workflow["activityConcurrencyLimits"].([]any)
	s.workflow["activityConcurrencyLimits"] = append(others, map[string]any{"name": paced, "rate": rate})
}

// useQueue mostly waits until the faults are over, because the checks of its story apply only then.
func (s *story) useQueue() {
	if s.chance(75) {
		<-s.world.healed
		await(time.Minute, func() bool { return s.world.isUndisturbed(time.Now(), time.Now()) })
	}
	s.app = slices.MaxFunc(s.world.apps, func(a, b *app) int { return a.replicas - b.replicas })
	s.world.settings.queueStory(s)
}

func (s *story) pacedFanOut(number int, in *app) step {
	all := step{Op: opAll, Steps: s.healthyActivities(number, 0)}
	for i := range all.Steps {
		all.Steps[i].Paced, all.Steps[i].App = true, in.id
	}
	return all
}

func (w *world) pacedRuns() []workerRun {
	return w.findRuns(func(r *workerRun) bool { return r.name == paced })
}

// isSmoothUntil reports whether neither a fault nor a quota can have delayed the story.
func (s *story) isSmoothUntil(t time.Time) bool {
	return !s.world.settings.hasQuota() && s.world.isUndisturbed(s.world.treeOf(s.id).began, t)
}

// abandonedQueue completes, fails or continues as new while its activities wait. Only the first is within the rate.
// A failure drops the others, and a completion does not.
func (s *story) abandonedQueue() {
	w, target := s.world, s.app
	if s.has(otherApps) {
		target = pick(s.dice, s.app.neighbours()...)
	}
	fanOut := s.pacedFanOut(3, target)
	fanOut.Op = opAbandon
	p := program{Steps: []step{fanOut, {Op: opSleep, Time: time.Second}}, Fails: s.chance(35)}
	continues := s.chance(30)
	if continues {
		p.Steps = append(p.Steps, step{Op: opContinue})
	}
	s.launch(s.adopt(p))
	time.Sleep(backlogTime)
	in, runs := w.ledger.get(s.id), w.pacedRuns()
	if in == nil || in.end == nil || continues || !s.isSmoothUntil(time.Now()) {
		return
	}
	switch {
	case !p.Fails && len(runs) != len(fanOut.Steps):
		w.violate(droppedAtEnd, "%s has ended at %s, and has had %d runs", in, w.clock(in.ended), len(runs))
	case p.Fails && len(runs) > 1 && runs[1].from.Sub(in.ended) > promptBound:
		w.violate(startedAfterEnd, "%s has ended at %s, and its task %d starts at %s", in, w.clock(in.ended), runs[1].task, w.clock(runs[1].from))
	}
}

// raisedLimit raises the rate while an activity waits for it.
func (s *story) raisedLimit() {
	w := s.world
	s.launch(s.adopt(program{Steps: []step{s.pacedFanOut(2, s.app)}}))
	time.Sleep(3 * time.Second)
	raised := time.Now()
	if len(w.pacedRuns()) != 1 || !s.isSmoothUntil(raised) {
		return
	}
	s.app.reconfigure(slowRate, raisedRate)
	await(time.Minute, func() bool { return len(w.pacedRuns()) > 1 })
	if s.isSmoothUntil(time.Now()) {
		w.noteDelay(delay{
			span: span{raised, time.Now()}, what: "the activity of " + s.id + " under the raised rate", apps: []*app{s.app}, busy: w.saturated(s.app, activityRun),
		})
	}
}

// reconfigure replaces a text in the Configuration of an app, and makes its sidecars reload that.
func (a *app) reconfigure(former, next string) {
	a.world.note(a.name(), "changes %s to %s", former, next)
	text, err := os.ReadFile(a.configurationPath())
	if err == nil {
		err = atomicfile.WriteTemporary(a.configurationPath(), []byte(strings.Replace(string(text), former, next, 1)), 0o600)
	}
	if err != nil {
		panic(err)
	}
	for _, p := range a.running() {
		p.reload <- struct{}{} // The channel has room for both reloads of a history.
	}
}

// busyReplica fills the only slot of one replica, while a backlog waits for its rate.
func (s *story) busyReplica() {
	w := s.world
	long := s.healthyActivities(1, longActivity)[0]
	long.Number = 100
	all := s.pacedFanOut(10, s.app)
	all.Steps = append(all.Steps, long)
	s.app.request()
	time.Sleep(wakeTime)
	pods := s.app.running()
	s.launch(s.adopt(program{Steps: []step{all}}))
	time.Sleep(2 * longActivity)
	in, runs := w.ledger.get(s.id), w.pacedRuns()
	if in == nil || in.scheduled.IsZero() || !s.isSmoothUntil(time.Now()) || !slices.Equal(pods, s.app.running()) {
		return
	}
	last := in.scheduled
	for _, next := range runs {
		for _, p := range pods {
			busy := atLeast(1, w.findRuns(func(r *workerRun) bool { return r.kind == activityRun && r.pod == p }))
			if idle := (span{last, next.from}).longestOutside(append(busy, s.app.asleepSpans()...)); idle > idleBound {
				w.violate(replicaIdle, "%s for %s before %s", p.name, idle, w.clock(next.from))
			}
		}
		last = next.from
	}
}
