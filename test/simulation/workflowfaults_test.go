package simulation

import (
	"fmt"
	"slices"
	"time"
)

// The faults that need a workflow of their own.

// newStory returns one for an app of the outage.
func (o *outage) newStory(a *app) *story {
	return &story{dice: o.split(), world: o.world, app: a, id: fmt.Sprint("f", o.world.faultStories.Add(1))}
}

// healthyActivities returns the steps of a workflow that runs some, one after the other.
func (s *story) healthyActivities(number int, takes time.Duration) (steps []step) {
	for n := range number {
		steps = append(steps, step{Op: opActivity, Number: n + 1, App: s.app.id, Time: takes, Retried: s.has(timeouts)})
	}
	return steps
}

// startWorkflowsAround gives a fault two instances to meet, which no client or relative wakes afterwards, so that only
// recovery can. One commits an activity or a child every half second, and the timer of the other is due soon after the fault begins.
func (o *outage) startWorkflowsAround() {
	p := o.pod()
	if p == nil {
		return
	}
	o.target = p.app
	busy, sleeping := o.newStory(p.app), o.newStory(p.app)
	steps := busy.healthyActivities(6, 500*time.Millisecond)
	if o.chance(35) {
		for i, activity := range steps {
			steps[i] = step{Op: opChild, Number: 10 + i, App: p.app.id, Steps: []step{activity}}
		}
	}
	o.world.clients.Go(func() { busy.launch(busy.adopt(program{Steps: steps})) })
	o.world.clients.Go(func() { sleeping.launch(sleeping.adopt(program{Steps: []step{{Op: opSleep, Time: 3 * time.Second}}})) })
	time.Sleep(o.between(0, time.Second))
}

// loseResponses also sends events, which a sidecar must not store twice when it retries.
func loseResponses(o *outage) {
	s := o.newStory(o.app())
	o.world.clients.Go(func() {
		if !s.launchAt(s.adopt(program{Steps: []step{{Op: opSleep, Time: promptBound}}}), time.Time{}).refused() {
			s.remark()
		}
	})
	o.raise(&o.world.storeServer.losesResponses)
}

// pauseOwner gives instances two owners. It pauses a pod whose write is on its way, until another one has taken over.
func pauseOwner(o *outage) {
	w, s := o.world, o.newStory(o.app())
	if s.has(actorState) && o.chance(60) {
		w.clients.Go(s.actorWithState)
	} else {
		w.clients.Go(func() { s.launch(s.adopt(program{Steps: s.healthyActivities(4, 100*time.Millisecond)})) })
	}
	var p *pod
	for range o.number(1, 4) {
		p = w.awaitPod(w.storeServer.senders)
	}
	if p == nil {
		return
	}
	w.note("FAULT", "hits %s", p.name)
	resume := p.pause()
	isReplaced := p.app.replicas == 1 || o.chance(30)
	if isReplaced {
		p.app.replace(p)
	}
	time.Sleep(o.between(10*time.Second, 30*time.Second))
	resume()
	if isReplaced {
		time.Sleep(o.between(time.Second, 5*time.Second))
		p.terminate()
	}
}

// awaitPod returns the next pod that a server reports, or nil if there is none for a while.
func (w *world) awaitPod(hosts <-chan *host) *pod {
	select {
	case from := <-hosts:
		pods := w.pods()
		if i := slices.IndexFunc(pods, func(p *pod) bool { return p.host == from }); i >= 0 {
			return pods[i]
		}
	case <-time.After(10 * time.Second):
	}
	return nil
}

// besideCrashesBound limits the time of a short workflow whose worker another task keeps killing.
const besideCrashesBound = 5 * time.Minute

// crashWorkers starts an activity or a turn that kills each worker which runs it. The code is repaired only after a
// healthy workflow of the same app has ended.
func crashWorkers(o *outage) {
	w, a := o.world, o.app()
	if o.chance(70) { // with more replicas, the healthy work may run on another one
		a = slices.MinFunc(w.apps, func(a, b *app) int { return a.replicas - b.replicas })
	}
	healthy, harmful := o.newStory(a), o.newStory(a)
	healthy.launch(healthy.adopt(program{Steps: healthy.healthyActivities(1, activityTimeout-time.Second)}))
	cause := pick(o.dice, step{Op: opCrash}, harmful.healthyActivities(1, 0)[0])
	cause.Crashes = true
	harmful.launch(harmful.adopt(program{Steps: []step{cause}}))

	isRunning := func(s *story) bool {
		in := w.ledger.get(s.id)
		return in != nil && in.end == nil
	}
	waited := span{from: time.Now()}
	await(2*besideCrashesBound, func() bool { return !isRunning(healthy) && (!isRunning(harmful) || w.treeOf(harmful.id).crashes > 3) })
	waited.to = time.Now()
	others := w.spansOf(func(other outage) bool { return other.name != o.name })
	if isRunning(healthy) && waited.longestOutside(append(others, w.crowdedSpans(a.namespace)...)) > besideCrashesBound {
		w.violate(heldUpByCrashes, "%s, by %s", healthy.id, harmful.id)
	}
	harmful.changeTree(func(t *tree) { t.isRepaired = true })
	await(2*besideCrashesBound, func() bool { return !isRunning(harmful) })
}

func await(longest time.Duration, isDone func() bool) {
	for deadline := time.Now().Add(longest); !isDone() && time.Now().Before(deadline); {
		time.Sleep(time.Second)
	}
}

// crash ends the worker's process, unless the code of the instance was repaired. The app starts again a second later.
func (k worker) crash(instanceID string) {
	w := k.app.world
	if w.treeOf(instanceID).isRepaired {
		return
	}
	select {
	case <-k.stopped:
		return
	case <-time.After(200 * time.Millisecond):
	}
	w.note(k.name, "crashes because of %s", instanceID)
	w.changeTree(instanceID, func(t *tree) { t.crashes++ })
	k.stopApp()
	time.AfterFunc(time.Second, k.startApp)
}
