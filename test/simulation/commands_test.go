package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// accompany does what clients do with an instance that they have started, at the same time.
func (s *story) accompany(p program) {
	var clients sync.WaitGroup
	defer clients.Wait()
	add := func(act func(*story), wanted bool) {
		other := *s
		other.dice = s.split()
		if wanted {
			clients.Go(func() {
				time.Sleep(other.between(0, pick(other.dice, 2*time.Second, 12*time.Second)))
				act(&other)
			})
		}
	}
	add((*story).raise, p.has(opWait) || p.has(opWaitTwice))
	add((*story).remark, s.has(raisedEvents) && !s.inBurst && s.chance(40))
	add((*story).inspect, s.chance(30))
	add((*story).terminate, s.has(termination) && s.chance(50))
	add((*story).suspend, s.has(suspension) && s.chance(60))
	add((*story).purge, s.has(purges) && s.chance(50) && !p.has(opSpawn))
}

func (s *story) act(action string, request workflowapi.ActionRequest) outcome {
	o := s.try(http.MethodPost, workflowapi.InstancePath(s.id, action), toJSON(request))
	permitted := []int{http.StatusNoContent}
	if s.mayBeMissing(o) {
		permitted = append(permitted, http.StatusNotFound)
	}
	isUnfinished := func(in *instance) bool {
		return in.end == nil || !in.ended.Before(o.sent) || s.world.drainOf(in).to.After(o.sent)
	}
	switch root := s.world.ledger.get(s.id); {
	case action == workflowapi.Purge && s.mayMissDescendants(o):
		permitted = append(permitted, http.StatusConflict, http.StatusServiceUnavailable)
	case action == workflowapi.Purge && slices.ContainsFunc(s.instances(), isUnfinished):
		permitted = append(permitted, http.StatusConflict)
	case action == workflowapi.Terminate && s.mayMissDescendants(o) && (root == nil || root.end != nil || s.world.ledger.hasLostCommits(s.id)):
		permitted = append(permitted, http.StatusConflict) // an instance that has ended cannot store it for later
	}
	s.expectStatus(o, permitted...)
	return o
}

// mayBeMissing reports whether the store may have lacked the story's instance at some time during a request.
func (s *story) mayBeMissing(o outcome) bool {
	root := s.world.ledger.get(s.id)
	return root == nil || !root.exists() || !root.started.Before(o.sent) || s.world.mayHaveForgotten(theStore, o.sent, o.responded)
}

// mayMissDescendants reports whether a fault, the quota or an app that sleeps may have kept a request from reaching them.
func (s *story) mayMissDescendants(o outcome) bool {
	w, during := s.world, span{o.sent, o.responded}
	inSleepingApp := func(next step) bool {
		return next.App != "" && next.App != s.app.id && w.app(s.app.namespace+"."+next.App).wasAsleep(during)
	}
	return !w.isCalm(o.sent, o.responded) || w.wasCrowded(s.app.namespace, during) ||
		count(w.treeOf(s.id).program.Steps, inSleepingApp) > 0
}

func (s *story) keptByStore(o outcome) bool { return s.kept(o, theStore) }

// raise sends the event for which the instance waits, through the API or a subscription.
func (s *story) raise() {
	attempt := 0
	payload := func() string {
		attempt++
		return fmt.Sprint(signal, attempt)
	}
	if s.has(targets) && s.has(raisedEvents) && s.world.ledger.get(s.id) != nil && s.chance(60) {
		s.changeTree(func(t *tree) { t.raisedByEvent = true })
		if p := s.publish(s.app, raiseTopic, map[string]any{"id": s.id, "input": payload()}); p.acknowledged() {
			<-s.world.healed
			if p.kept(theStore) {
				return
			}
		}
	}
	s.insist(func() outcome {
		return s.act(workflowapi.Raise, workflowapi.ActionRequest{Event: signal, Data: new(toJSON(payload()))})
	}, s.keptByStore)
}

// remark sends events that the instance does not consume. It must have them in the order of their responses.
func (s *story) remark() {
	var sent []outcome
	for n := range 3 {
		sent = append(sent, s.act(workflowapi.Raise, workflowapi.ActionRequest{Event: remark, Data: new(toJSON(fmt.Sprint(remark, n)))}))
		root := s.world.ledger.get(s.id)
		if root == nil || root.end != nil {
			return
		}
		rest := slices.Concat(root.history, root.inbox)
		for i, o := range sent {
			at := slices.IndexFunc(rest, func(e *protos.HistoryEvent) bool { return onceOnly(e) == toJSON(fmt.Sprint(remark, i)) })
			switch {
			case at >= 0 && o.refused():
				s.world.violate(refusedButDone, "the event %d of %s", i, root)
			case !s.keptByStore(o):
			case at < 0:
				s.world.violate(notStored, "%s lacks the event %d, or has it before an earlier one", root, i)
			default:
				rest = rest[at:]
			}
		}
		time.Sleep(s.between(0, pick(s.dice, 0, 2*time.Second)))
	}
}

// inspect reads the instance, and compares it with the rows unless those change meanwhile.
func (s *story) inspect() {
	w := s.world
	before := w.ledger.get(s.id)
	o := s.try(http.MethodGet, workflowapi.InstancePath(s.id, ""), "")
	root := w.ledger.get(s.id)
	switch {
	case root != nil && (before == nil || before.commits != root.commits) || w.mayHaveForgotten(theStore, w.treeOf(s.id).began, o.responded):
		s.expectStatus(o, http.StatusOK, http.StatusNotFound)
	case root == nil || !root.exists():
		s.expectStatus(o, http.StatusNotFound)
	default:
		s.expectStatus(o, http.StatusOK)
		shown := workflowapi.Instance{Output: new("")}
		_ = json.Unmarshal([]byte(o.body), &shown)
		stalledByKey := shown.Status == "STALLED" && root.end == nil && w.mayLackKey(o)
		if o.acknowledged() && !stalledByKey && (shown.Status != root.shownStatus() || root.status() == "COMPLETED" && *shown.Output != root.end.GetResult().GetValue()) {
			w.violate(wrongInstance, "%s is %s: %.400s", root, root.shownStatus(), o.body)
		}
	}
}

// suspend expects that the instance has no turn until it is resumed or terminated.
func (s *story) suspend() {
	w := s.world
	suspended := s.act(workflowapi.Suspend, workflowapi.ActionRequest{})
	before := w.ledger.get(s.id)
	time.Sleep(s.between(0, 15*time.Second))
	s.inspect()
	if after := w.ledger.get(s.id); s.keptByStore(suspended) && before != nil && after != nil && before.end == nil && after.status() != "TERMINATED" {
		if s.startsActivityAfter(suspended.responded) {
			w.violate(notSuspended, "%s has started an activity since %s", after, w.clock(suspended.responded))
		}
		if after.turns != before.turns || after.shownStatus() != "SUSPENDED" {
			w.violate(notSuspended, "%s is %s, and has had %d turns since %s", after, after.shownStatus(), after.turns-before.turns, w.clock(suspended.responded))
		}
	}
	if !suspended.acknowledged() { // it may take effect as long as a fault holds it up
		<-s.world.healed
		time.Sleep(requestTimeout)
	}
	s.insist(func() outcome { return s.act(workflowapi.Resume, workflowapi.ActionRequest{}) }, s.keptByStore)
}

// terminationTime is how long a descendant may go on without a fault. Its app may have to wake first.
const terminationTime = pollInterval + 5*time.Second

// terminate expects that the instance ends soon, and that its descendants do if it was still running.
func (s *story) terminate() {
	w := s.world
	s.changeTree(func(t *tree) { t.terminated = true })
	o := s.act(workflowapi.Terminate, workflowapi.ActionRequest{})
	if root := w.ledger.get(s.id); root != nil && root.end == nil && s.keptByStore(o) {
		w.violate(notStored, "the termination of %s", root)
	}
	s.expect(notTerminated, func() string {
		root := w.ledger.get(s.id)
		switch {
		case root == nil:
			return ""
		case root.end == nil:
			return unless(!s.keptByStore(o), "%s", root)
		case root.status() != "TERMINATED":
			return ""
		case s.startsActivityAfter(root.ended):
			w.violate(notTerminated, "%s has started an activity after its end", root)
		}
		all := s.instances()
		missed := slices.DeleteFunc(slices.Clone(all), func(in *instance) bool {
			if w.isBelowPurged(in, all, root.ended) || w.mayRestartAfter(in, root.ended) {
				return true
			}
			if in.end == nil {
				return false
			}
			took := span{root.ended, in.ended}
			if in.status() == "TERMINATED" {
				w.noteDelay(delay{span: took, what: "the termination of " + in.String(), apps: w.appsOf(all)})
				return true
			}
			return took.longestOutside(w.faultSpans()) < terminationTime
		})
		return unless(len(missed) == 0, "%s is terminated, but not %s", root, missed)
	})
}

// terminateAfterContinue terminates an instance whose history no longer has its children. Each of its earlier executions
// has left one. A fault could keep such a child from starting.
func (s *story) terminateAfterContinue() {
	outlast := step{Op: opSleep, Time: shortBound / 2}
	var steps []step
	for n := range s.number(1, 2) {
		child := step{Op: opSpawn, Number: n + 1, App: s.app.id, Steps: []step{outlast}}
		steps = append(steps, child, step{Op: opSleep, Time: 2 * time.Second}, step{Op: opContinue})
	}
	s.launch(s.adopt(program{Steps: append(steps, outlast)}))
	time.Sleep(s.between(2*time.Second, promptBound))
	s.terminate()
}

// terminateWhileStarting terminates an instance while the starts of its children are on their way.
func (s *story) terminateWhileStarting() {
	if s.chance(60) {
		s.world.awaitFault()
	}
	all := step{Op: opAll}
	for n := range 4 {
		outlast := step{Op: opSleep, Time: 2 * terminationTime}
		all.Steps = append(all.Steps, step{Op: opChild, Number: n + 1, App: pick(s.dice, s.app.neighbours()...).id, Steps: []step{outlast}})
	}
	if !s.launchAt(s.adopt(program{Steps: []step{all}}), time.Time{}).refused() {
		s.terminate()
	}
}

// mayRestartAfter reports whether a start that a fault has held explains why an instance has started after some time.
// A termination cannot reach an instance that starts later.
func (w *world) mayRestartAfter(in *instance, t time.Time) bool {
	return in.started.After(t) && w.mayRestartLate(in)
}

func (w *world) appsOf(instances []*instance) (apps []*app) {
	for _, in := range instances {
		if a := w.app(in.app); !slices.Contains(apps, a) {
			apps = append(apps, a)
		}
	}
	return apps
}

// isBelowPurged reports whether an ancestor of an instance has ended by itself, and was purged before a termination
// from some time had to reach it. A termination follows the histories, so it does not pass through that ancestor.
func (w *world) isBelowPurged(in *instance, all []*instance, terminated time.Time) bool {
	return slices.ContainsFunc(all, func(other *instance) bool {
		mayHaveEndedByItself := other.status() != "TERMINATED" || w.timesRecordedAgain(other) > 0
		if !strings.HasPrefix(in.id, other.id+"_") || len(other.purges) == 0 || !mayHaveEndedByItself {
			return false
		}
		obstacles := slices.Concat(w.faultSpans(), w.crowdedSpans(w.app(other.app).namespace))
		return span{terminated, other.purges[0]}.longestOutside(obstacles) < terminationTime
	})
}

// timesRecordedAgain counts how often a purged child has returned as terminated, without a turn. A fault causes that if
// it makes the parent repeat a termination with an unconfirmed start.
func (w *world) timesRecordedAgain(in *instance) (times int) {
	if in.id == in.root() || !w.treeOf(in.id).terminated {
		return 0
	}
	for _, c := range in.incarnations[1:] {
		if c.ran.IsZero() && !w.isFaultless(c.created) {
			times++
		}
	}
	return min(times, len(in.purges))
}

// purge is refused unless the instance has ended.
func (s *story) purge() {
	time.Sleep(s.between(0, 15*time.Second))
	s.changeTree(func(t *tree) { t.purged = true })
	o := s.act(workflowapi.Purge, workflowapi.ActionRequest{})
	if !s.keptByStore(o) {
		return
	}
	for _, in := range s.instances() {
		// A purge follows the histories, which lack the children from before a continue-as-new, and those of a purged child.
		if len(in.rows) > 0 && (in.id == s.id || !s.world.treeOf(s.id).program.has(opContinue) && !s.has(retention) && !s.world.ledger.hasLostCommits(s.id)) {
			s.world.violate(rowsLeft, "%s was purged", in)
		}
	}
}
