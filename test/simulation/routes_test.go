package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// The faults that jobs, reminders and events must outlast under default settings: a release that adds and removes their
// routes, and an outage of their handlers.

const (
	routesAreReleased = rollouts + " with new routes"
	handlersFail      = "the database of the handlers is down"

	// releasedTopic is the kind of topic that only the new version handles. The names of its jobs end in it too.
	releasedTopic = "released"
	// releaseRecovery covers the slow retries of an event that has long been waiting for its route.
	releaseRecovery = 90 * time.Second
	// handOver is the time in which a job gets from the old replicas to a new one.
	handOver = time.Minute
)

var (
	effectRepeated = rule{2, "a job, reminder or event has had its effect twice in a rollout or an outage of its handler"}
	keptFromNew    = rule{3, "a job has not reached the new replica while the old one ran"}
	waitsUnseen    = rule{3, "a job waits for its handler without a symptom"}
)

// withoutNewRoutes is the old version of the app, which has handled other jobs on the same route.
func withoutNewRoutes(app http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, releasedTopic) {
			http.NotFound(w, r)
			return
		}
		app.ServeHTTP(w, r)
	})
}

// releaseRoutes sends work that only the next version handles, and rolls that out. It may then roll it back and out again.
func releaseRoutes(o *outage) {
	a := o.app()
	if a.releasesRoutes.Swap(true) {
		a.rollOut(time.Second)
		return
	}
	o.release(a)
	if o.chance(40) {
		a.hasNewRoutes.Store(false)
		o.world.clients.Go(func() { o.newStory(a).sendReleasedWork() })
		a.rollOut(o.between(0, 5*time.Second))
		o.release(a)
	}
}

// release begins with a canary, which must get the waiting jobs beside the old replicas.
func (o *outage) release(a *app) {
	w, s := o.world, o.newStory(a)
	jobs := s.sendReleasedWork()
	time.Sleep(o.between(2*time.Second, 20*time.Second))
	old := a.running()
	isSymptom := func(p *pod) bool {
		_, report := p.send(http.MethodGet, "/v1.0-alpha1/symptoms", "")
		return strings.Contains(report, `"kind":"jobs"`)
	}
	await(handOver, func() bool { return !o.isOnlyObstacle() || slices.ContainsFunc(old, isSymptom) })
	if o.isOnlyObstacle() && !slices.ContainsFunc(old, isSymptom) {
		w.violate(waitsUnseen, "%s", s.id)
	}

	a.hasNewRoutes.Store(true)
	old = a.running()
	a.request()
	for i, p := range old {
		a.replace(p)
		if i == 0 && o.isOnlyObstacle() {
			allDone := func() bool { return !slices.ContainsFunc(jobs, func(id string) bool { return w.effectsOf(id) == 0 }) }
			await(handOver, allDone)
			if !allDone() && o.isOnlyObstacle() {
				w.violate(keptFromNew, "%v", jobs)
			}
		}
		time.Sleep(o.between(0, 3*time.Second))
		p.terminate()
	}
}

// sendReleasedWork returns the IDs of its jobs. A missing handler must not even use up the policy drop.
func (s *story) sendReleasedWork() (jobs []string) {
	for n := range 3 {
		t := task{ID: fmt.Sprint(s.id, "-job-", n)}
		s.scheduleOnce(s.jobEntry(t.ID+"."+releasedTopic), t, pick(s.dice, defaultPolicy, defaultPolicy, noRetries))
		jobs = append(jobs, t.ID)
		s.publishOnce(releasedTopic, task{ID: fmt.Sprint(s.id, "-event-", n)})
	}
	return jobs
}

// failHandlers lets work fall due while its handlers fail.
func failHandlers(o *outage) {
	a := o.app()
	a.databaseDown.Add(1)
	defer a.databaseDown.Add(-1)
	s := o.newStory(a)
	s.scheduleOnce(s.jobEntry(s.id+"-job"), task{ID: s.id + "-job", UsesDatabase: true}, defaultPolicy)
	if o.world.settings.hasActors() {
		s.scheduleOnce(s.reminderEntry(s.id), task{ID: s.id + "-reminder", UsesDatabase: true}, defaultPolicy)
	}
	s.publishOnce(appRetryTopic, task{ID: s.id + "-event", UsesDatabase: true})
	time.Sleep(o.between(5*time.Second, time.Minute))
}

// scheduleOnce stores a one-time job or reminder, and expects one effect.
func (s *story) scheduleOnce(e entry, t task, policy failurePolicy) {
	w := s.world
	created := s.post(e.path, e.prepare(plan{failurePolicy: policy, task: t, delay: time.Second, firings: 1}, false))
	s.expect(notHandled, func() string {
		w.checkEffects(t.ID, 1)
		hasHadItsAttempt := len(w.attemptsAt(t.ID)) > 0 || w.mayLoseRequests(s.app, span{from: created.sent})
		mayBeDropped := policy.retries == 0 && hasHadItsAttempt
		return unless(w.effectsOf(t.ID) > 0 || mayBeDropped || !s.kept(created, theScheduler), "%s has had no effect", t.ID)
	})
}

// publishOnce publishes an event if the app subscribes to the kind of topic, and expects one effect.
func (s *story) publishOnce(kind string, t task) {
	w := s.world
	if w.settings.routes()[kind] == "" {
		return
	}
	w.address(t, destination{app: s.app, path: "/event/" + kind})
	e := &sentEvent{task: t, publication: s.publishAfter(0, s.app, kind, t, nil)}
	s.expect(notHandled, func() string {
		most := 1
		if w.settings.lostAcks > 0 {
			most++
		}
		w.checkEffects(t.ID, most)
		letters := e.copiesIn(deadTopic)
		if len(letters) > 0 && !e.hasEarned(letters[0], w.attemptsAt(t.ID)) {
			w.violate(unearnedDeadLetter, "%s, at %s", t.ID, w.clock(letters[0].at))
		}
		return unless(w.effectsOf(t.ID) > 0 || len(letters) > 0 || !e.kept(), "%s has had no effect", t.ID)
	})
}

// effectsOf counts the attempts at a task that have succeeded.
func (w *world) effectsOf(id string) int {
	return len(slices.DeleteFunc(w.attemptsAt(id), func(a attempt) bool { return !a.succeeded }))
}

// checkEffects limits the effects of a task, unless a fault other than these two may have repeated it.
func (w *world) checkEffects(id string, most int) {
	if effects := w.effectsOf(id); effects > most && w.isFaultless(time.Now(), rollouts, handlersFail) {
		w.violate(effectRepeated, "%s has succeeded %d times", id, effects)
	}
}
