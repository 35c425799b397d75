package simulation

import (
	"net/http"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// The stories of instances that need a slot outside their own turns: terminated ones with activities, and reruns.

const (
	rerunSuffix = "rerun"
	// purgeRetry is when retention repeats a purge that was refused.
	purgeRetry = 5 * time.Second
)

func isRerun(id string) bool { return strings.HasSuffix(id, rerunSuffix) }

// terminateDuringActivity starts an instance, and terminates it in the background while its activity runs.
func (s *story) terminateDuringActivity() {
	install := step{Op: opActivity, Number: 1, App: s.app.id, Time: activityTimeout - 2*time.Second, Retried: true}
	s.launch(s.adopt(program{Tenant: tenants[0], Steps: []step{install}}))
	s.world.clients.Go(func() {
		await(longHold, func() bool { return len(s.activityRuns()) > 0 })
		s.terminate()
	})
}

// rerunInQueue reruns an instance while a rival has a slot or waits for one. The first timer of the rerun is overdue, so
// its first turn shows when it got its slot.
func (s *story) rerunInQueue() {
	w := s.world
	p := s.adopt(program{Tenant: tenants[0], Steps: []step{{Op: opSleep, Number: 1, Time: time.Second}, {Op: opSleep, Number: 2, Time: 3 * time.Second}}})
	s.launch(p)
	await(2*longHold, func() bool {
		source := w.ledger.get(s.id)
		return source == nil || source.end != nil
	})
	rival := &story{dice: s.split(), world: w, app: s.app, id: s.id + "rival"}
	rival.holdSlot(tenants[0], 5*time.Second)
	rerun := &story{dice: s.split(), world: w, app: s.app, id: s.id + rerunSuffix}
	rerun.adopt(p)
	before := w.ledger.get(s.id)
	o := s.try(http.MethodPost, workflowapi.InstancePath(s.id, workflowapi.Rerun), toJSON(workflowapi.ActionRequest{NewID: rerun.id}))
	if before != nil && before.end != nil && !s.mayBeMissing(o) && w.isUndisturbed(o.sent, o.responded) {
		s.expectStatus(o, http.StatusCreated)
	}
	if o.acknowledged() {
		rerun.changeTree(func(t *tree) { t.starts = append(t.starts, span{o.sent, o.responded}) })
	}
}

// drainedAt returns when an incarnation has ended, and after a termination its activities too.
func (w *world) drainedAt(id string, c incarnation) time.Time {
	at := c.ended
	for _, r := range w.findRuns(func(r *workerRun) bool { return c.terminated && r.kind == activityRun && r.instance == id }) {
		if r.from.Before(c.ended.Add(time.Second)) { // An activity may be on its way during the termination.
			at = latest(at, r.to)
		}
	}
	return at
}

// drainOf returns the time for which an ended instance keeps its slot. It is zero for an instance without a queue.
func (w *world) drainOf(in *instance) span {
	if !w.isMember(in.id) {
		return span{}
	}
	return span{in.ended, w.drainedAt(in.id, in.incarnations[len(in.incarnations)-1])}
}

// mustHoldSlot reports whether a member that has ended needs its slot at some time. A fault can hide an activity from the
// sidecars, and a timeout begins shortly before the activity's code.
func (w *world) mustHoldSlot(m *member, at time.Time) bool {
	return m.drained.After(at.Add(time.Second)) && w.isUndisturbed(m.ran, at)
}
