package simulation

import (
	"net/http"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

const workersAreAway = "an app has no worker"

var (
	needsWorker   = rule{1, "a request has failed because its app has no worker"}
	workerIgnored = rule{3, "a stored request has not run when a worker connected"}
	noSymptom     = rule{3, "an instance waits for a worker without a symptom"}
)

// symptomTime is how long an instance may wait for a worker before its sidecars report that.
const symptomTime = 35 * time.Second

// stopWorkers stops the app in all its pods, while a client sends an event and a start to their sidecars. Then either the
// workers return, or the pods are killed, so that only the demand of the stored requests wakes the app.
func stopWorkers(o *outage) {
	w, a := o.world, o.app()
	waiting, fresh := o.newStory(a), o.newStory(a)
	waiting.launch(waiting.adopt(program{Steps: []step{{Op: opWait, Number: 1, Time: -1}}}))
	a.request()
	pods := a.running()
	for _, p := range pods {
		p.stopApp()
	}
	time.Sleep(pick(o.dice, 0, o.between(0, 5*time.Second)))
	started := fresh.launchAt(fresh.adopt(program{Steps: fresh.healthyActivities(1, 0)}), time.Time{})
	raised := waiting.act(workflowapi.Raise, workflowapi.ActionRequest{Event: signal, Data: new(toJSON(signal + "0"))})
	for _, request := range []outcome{started, raised} {
		isPrompt := request.acknowledged() && request.responded.Sub(request.sent) <= promptBound
		if !isPrompt && o.isOnlyObstacle() {
			w.violate(needsWorker, "%s has responded with %d at %s: %.400s", a.name(), request.status, w.clock(request.responded), request.body)
		}
	}
	w.clients.Go(func() {
		<-w.healed
		if !waiting.keptByStore(raised) {
			waiting.raise()
		}
	})
	if o.chance(30) {
		time.Sleep(symptomTime)
		report := fresh.request(http.MethodGet, "/v1.0-alpha1/symptoms", "")
		if !strings.Contains(report.body, `"kind":"no-worker"`) && o.isOnlyObstacle() {
			w.violate(noSymptom, "%s: %.400s", fresh.id, report.body)
		}
	}
	if o.chance(30) {
		o.until(a.hold((*pod).kill))
		return
	}
	o.until(func() {
		for _, p := range pods {
			p.startApp()
		}
	})
	haveRun := func() bool {
		first, second := w.ledger.get(waiting.id), w.ledger.get(fresh.id)
		return first != nil && first.end != nil && second != nil && !second.begun.IsZero()
	}
	await(2*promptBound, haveRun)
	if !haveRun() && o.isOnlyObstacle() && !w.settings.has(limits) {
		w.violate(workerIgnored, "%s or %s", waiting.id, fresh.id)
	}
}

// isOnlyObstacle reports whether no other fault has begun, and the history has no quota.
func (o *outage) isOnlyObstacle() bool {
	return len(o.world.faultSpans()) == 1 && !o.world.settings.hasQuota()
}
