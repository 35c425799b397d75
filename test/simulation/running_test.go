package simulation

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// The stories of instances that wait in the queue of maxRunning or of an ordering key. admissions_test.go has their invariants.

const (
	// limitedWorkflow is the second name of the interpreter, and the only one with maxRunning. It also begins the IDs of its stories.
	limitedWorkflow = "limited"
	// reusedSuffix ends the IDs that a client purges by force or starts again.
	reusedSuffix = "reused"
	// longHold is long enough for an app to scale to zero while instances wait.
	longHold = 100 * time.Second
)

// runningLimit has the values of maxRunning, where 0 is no limit.
type runningLimit struct{ total, perKey int }

// item returns the entry of workflowConcurrencyLimits.
func (l runningLimit) item() map[string]any {
	if l == (runningLimit{}) {
		return map[string]any{"name": "another", "maxRunning": 1}
	}
	item := map[string]any{"name": limitedWorkflow}
	if l.total > 0 {
		item["maxRunning"] = l.total
	}
	if l.perKey > 0 {
		item["perKey"] = map[string]int{"maxRunning": l.perKey}
	}
	return item
}

// drawRunning chooses the limit of a history and the one that a reload sets, and adds the first to the Configuration.
func (s *settings) drawRunning(d *dice) {
	choices := []runningLimit{{total: 1}, {total: 1}, {total: 2}, {total: 3}}
	if s.has(keys) {
		choices = append(choices, runningLimit{perKey: 1}, runningLimit{perKey: 2}, runningLimit{total: 2, perKey: 1}, runningLimit{total: 3, perKey: 2})
	}
	s.running = pick(d, choices...)
	s.reloadedRunning = s.running
	if d.chance(50) {
		s.reloadedRunning = pick(d, append(choices, runningLimit{}, runningLimit{total: 5})...)
	}
	others, _ := s.workflow["workflowConcurrencyLimits"].([]any)
	s.workflow["workflowConcurrencyLimits"] = append(others, s.running.item())
}

// workflowOf returns the name of an instance's workflow. A child has that of its parent, so it would wait for its parent's slot if it were queued.
func workflowOf(instanceID string) string {
	for _, name := range []string{fragileWorkflow, limitedWorkflow, releasedWorkflow} {
		if strings.HasPrefix(instanceID, name) {
			return name
		}
	}
	return "run"
}

// routeByWorkflow returns the route of a subscription whose target starts the workflow NAME.
func routeByWorkflow(target string) string {
	return fmt.Sprintf(`{rules: [{match: 'event.data.id.startsWith(%q)', %s}, {%s}]}`,
		limitedWorkflow, strings.Replace(target, "NAME", limitedWorkflow, 1), strings.Replace(target, "NAME", "run", 1))
}

func isReused(id string) bool { return strings.HasSuffix(id, reusedSuffix) }

func (in *instance) wasPurgedByForce() bool { return isReused(in.id) && !in.exists() && in.end == nil }

func (s *story) mayQueue() bool { return workflowOf(s.id) == limitedWorkflow || s.orderingKey != "" }

// fillQueues starts a backlog of one key in order, and then other stories whose instances compete with it.
func (s *story) fillQueues() {
	w, number := s.world, 0
	next := func(orderedPercent int) *story {
		number++
		other := &story{dice: s.split(), world: w, app: s.app, id: fmt.Sprint(s.id, "q", number)}
		if s.has(orderingKeys) && (!s.has(maxRunning) || s.chance(orderedPercent)) {
			other.orderingKey = pick(s.dice, "x", "x", "x", limitedWorkflow)
		}
		if s.has(maxRunning) && (other.orderingKey == "" || s.chance(60)) {
			other.id = limitedWorkflow + other.id
		}
		return other
	}
	begin := func(other *story, kind func(*story), allowed bool) {
		if allowed {
			w.clients.Go(func() {
				time.Sleep(other.between(0, pick(other.dice, time.Second, busyTime)))
				kind(other)
			})
		}
	}
	reloads := w.settings.reloadedRunning != w.settings.running
	begin(next(0), (*story).reloadRunning, reloads)
	if s.chance(50) {
		next(30).terminateDuringActivity()
	}
	for n := range s.number(3, 6) {
		hold := s.between(2*time.Second, 8*time.Second)
		if n < 2 && s.chance(25) || n == 0 && reloads { // Then only the reload can wake the queue in time.
			hold = longHold
		}
		next(15).holdSlot(tenants[0], hold)
	}
	next(0).holdSlot("alone", time.Second)
	for range s.number(1, 4) {
		begin(next(60), (*story).workflowByAPI, true)
	}
	begin(next(50), (*story).reuseID, s.chance(60))
	if s.has(maxRunning) { // Only the API takes an ordering key.
		begin(next(0), (*story).rerunInQueue, s.chance(50))
		begin(next(0), (*story).workflowByEvent, s.has(targets))
		begin(next(0), (*story).workflowByJob, s.has(scheduledFlows))
		begin(next(0), (*story).entity, s.has(raiseOrStart))
	}
}

// holdSlot starts an instance that runs for some time, in its first or its second execution, or in a child.
func (s *story) holdSlot(tenant string, hold time.Duration) {
	steps := []step{{Op: opSleep, Number: 1, Time: hold}}
	switch {
	case s.has(continueAsNew) && s.chance(40):
		steps = append([]step{{Op: opSleep, Number: 2, Time: time.Second}, {Op: opContinue, Number: 3}}, steps...)
	case s.has(children) && s.chance(30):
		steps = []step{{Op: opChild, Number: 2, App: s.app.id, Steps: steps}}
	}
	s.launch(s.adopt(program{Tenant: tenant, Steps: steps}))
}

// reloadRunning raises, lowers or removes the limit.
func (s *story) reloadRunning() {
	w := s.world
	time.Sleep(s.between(5*time.Second, 2*busyTime))
	s.app.request() // A new Configuration does not wake an app.
	w.runningReloaded.Store(new(time.Now()))
	s.app.reconfigure(toJSON(w.settings.running.item()), toJSON(w.settings.reloadedRunning.item()))
}

// reuseID terminates a waiting or running instance, or purges it by force. A new instance with its ID must queue again.
func (s *story) reuseID() {
	w := s.world
	s.id += reusedSuffix
	p := s.adopt(program{Tenant: tenants[0], Steps: []step{{Op: opSleep, Number: 1, Time: 2 * busyTime}}})
	s.changeTree(func(t *tree) { t.terminated, t.purged = true, true })
	if !s.launchAt(p, time.Time{}).acknowledged() {
		return
	}
	if s.chance(50) {
		await(2*longHold, func() bool {
			in := w.ledger.get(s.id)
			return in == nil || in.hasRun()
		})
	}
	time.Sleep(s.between(0, pick(s.dice, 0, busyTime)))
	ended := s.act(pick(s.dice, workflowapi.Terminate, workflowapi.Purge), workflowapi.ActionRequest{Force: true})
	if ended.acknowledged() && s.chance(70) {
		again, success := s.sendStart(p, time.Time{})
		if w.isUndisturbed(w.treeOf(s.id).began, again.responded) { // A fault can bring the first instance back.
			s.expectStatus(again, success)
		}
	}
}

// sendStart also returns the status of a success, which depends on the route. Only the route of the SDKs takes an ordering key.
func (s *story) sendStart(p program, startTime time.Time) (o outcome, success int) {
	name := workflowOf(s.id)
	if s.orderingKey == "" {
		request := workflowapi.StartRequest{Name: name, ID: s.id, Input: new(toJSON(p)), StartTime: startTime}
		o, success = s.try(http.MethodPost, workflowapi.Path, toJSON(request)), http.StatusCreated
	} else {
		s.changeTree(func(t *tree) { t.orderingKey = s.orderingKey })
		query := url.Values{"instanceID": {s.id}, "dapr.workflow.ordering_key": {s.orderingKey}}
		if !startTime.IsZero() {
			query.Set("dapr.workflow.start_time", startTime.Format(time.RFC3339Nano))
		}
		o, success = s.try(http.MethodPost, "/v1.0/workflows/dapr/"+name+"/start?"+query.Encode(), toJSON(p)), http.StatusAccepted
	}
	if o.acknowledged() {
		s.changeTree(func(t *tree) { t.starts = append(t.starts, span{o.sent, o.responded}) })
	}
	return o, success
}
