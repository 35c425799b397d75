package simulation

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// The stories of jobs and reminders.

const (
	// period is the interval of jobs and reminders that repeat.
	period = 5 * time.Second
	// retryInterval is the delay between attempts in the declared failure policies.
	retryInterval = 2 * time.Second
	// firingSlack is how late a firing may be without a fault. Its app may have to start, and its actor to move.
	firingSlack = 5 * time.Second
)

// untilSuccess is a failure policy, so that no fault uses up the retries of a firing.
var untilSuccess = map[string]any{"constant": map[string]string{"interval": retryInterval.String()}}

// failurePolicy is one as a request declares it, with its meaning.
type failurePolicy struct {
	declared any
	retries  int
	interval time.Duration
}

var noRetries = failurePolicy{declared: map[string]any{"drop": struct{}{}}}

var failurePolicies = []failurePolicy{
	{untilSuccess, endless, retryInterval},
	{untilSuccess, endless, retryInterval},
	{map[string]any{"constant": map[string]any{"interval": retryInterval.String(), "maxRetries": 1}}, 1, retryInterval},
	noRetries,
	defaultPolicy,
	defaultPolicy,
}

// defaultPolicy retries with a backoff, until the next firing is due.
var defaultPolicy = failurePolicy{retries: endless}

// retryAfter returns the earliest and the latest time of the retry after a failed attempt, of which the first has the
// number 1.
func (p failurePolicy) retryAfter(ended time.Time, failure int) span {
	shortest, longest := p.interval, p.interval
	if p.declared == nil {
		const amongOthers = time.Second // Other failing jobs may lengthen a short pause.
		pause := time.Duration(min(float64(250*time.Millisecond)*math.Pow(1.5, float64(failure-1)), float64(10*time.Second)))
		shortest, longest = pause/2, max(pause*3/2, amongOthers)
	}
	return span{ended.Add(shortest).Truncate(time.Microsecond), ended.Add(longest).Truncate(time.Microsecond)}
}

func (s *story) drawDelay() time.Duration { return time.Duration(s.number(1, 25)) * time.Second }

// drawJob returns a job without data, and how often it fires.
func (s *story) drawJob(delay time.Duration) (job map[string]any, firings int) {
	p := plan{delay: delay, firings: pick(s.dice, 1, 1, 3), failurePolicy: failurePolicies[0]}
	return p.fields(false), p.firings
}

// plan is what a job or a reminder is asked to do.
type plan struct {
	failurePolicy
	task    task
	delay   time.Duration
	firings int
	// ttl is 0, or else it ends the firings in place of a number of repeats.
	ttl time.Duration
}

func (s *story) drawPlan(id string) plan {
	p := plan{failurePolicy: pick(s.dice, failurePolicies...), task: s.drawTask(id), delay: s.drawDelay(), firings: pick(s.dice, 1, 2, 3)}
	if s.chance(25) {
		p.ttl = time.Duration(p.firings)*period - period/10
	}
	if givesUp := p.retries != endless || p.ttl > 0; givesUp && s.chance(50) {
		p.task.Failures = pick(s.dice, 5, endless)
	} else if p.declared == nil && s.chance(50) {
		p.task.Failures = 7
	}
	return p
}

// fields returns the body of the request, without the data.
func (p plan) fields(ofReminder bool) map[string]any {
	fields := map[string]any{"dueTime": p.delay.String()}
	if p.declared != nil {
		fields["failurePolicy"] = p.declared
	}
	switch {
	case p.ttl > 0 && ofReminder:
		fields["period"], fields["ttl"] = period.String(), p.ttl.String()
	case p.ttl > 0:
		fields["schedule"], fields["ttl"] = "@every "+period.String(), p.ttl.String()
	case p.firings > 1 && ofReminder:
		fields["period"] = fmt.Sprintf("R%d/PT%.0fS", p.firings, period.Seconds())
	case p.firings > 1:
		fields["schedule"], fields["repeats"] = "@every "+period.String(), p.firings
	}
	return fields
}

// entry is the name under which a story stores its job or reminder.
type entry struct {
	*story
	// path is the entry's URL path in the sidecar's API, and route the path of the app's handler.
	path, route string
	isReminder  bool
	// isShared says that the reminders of other stories keep the actor busy too.
	isShared bool
}

func (s *story) job() {
	s.several(func(s *story) {
		if s.chance(20) {
			s.distantJob()
			return
		}
		s.jobEntry(s.id + ".task").use()
	})
}

func (s *story) jobEntry(name string) entry {
	return entry{story: s, path: "/v1.0/jobs/" + name, route: "/job/" + name}
}

// jobWithoutRetries is lost if a delivery that has not reached the app counts as an attempt.
func (s *story) jobWithoutRetries(t task, delay time.Duration) {
	r := &series{entry: s.jobEntry(t.ID), plan: plan{failurePolicy: noRetries, task: t, delay: delay, firings: 1}}
	r.created = s.post(r.path, r.prepare(r.plan, false))
	s.expect(notHandled, r.unmet)
}

func (s *story) reminder() {
	s.several(func(s *story) { s.reminderEntry(pick(s.dice, s.id, "shared")).use() })
}

func (s *story) reminderEntry(actorID string) entry {
	actor := s.app.actorPath(actorID)
	return entry{story: s, path: "/v1.0" + actor + "/reminders/" + s.id, route: actor + "/method/remind/" + s.id, isReminder: true, isShared: actorID != s.id}
}

// distantJob stores a job that is never due, and reads it.
func (s *story) distantJob() {
	w, path := s.world, "/v1.0/jobs/"+s.id
	job, _ := s.drawJob(never)
	job["data"] = s.drawTask(s.id)
	w.mu.Lock()
	w.distantJobs[s.id] = true
	w.mu.Unlock()
	o := s.post(path, job)
	s.expect(notHandled, func() string {
		listed := slices.ContainsFunc(w.jobs(), func(r schedulerapi.Record) bool {
			return r.Key.Name == s.id && r.Key.Namespace == s.app.namespace && r.Key.AppID == s.app.id
		})
		if listed && o.refused() {
			w.violate(refusedButDone, "%s", s.id)
		}
		return unless(listed || !s.kept(o, theScheduler), "the scheduler lacks the job %s", s.id)
	})
	if !o.acknowledged() {
		return
	}
	if read := s.request(http.MethodGet, path, ""); read.acknowledged() && !strings.Contains(read.body, fmt.Sprintf(`"id":%q`, s.id)) {
		w.violate(misdelivered, "the job %s reads as %.400s", s.id, read.body)
	}
}

// use stores the job or reminder, and may change it later.
func (e entry) use() {
	first := &series{entry: e, plan: e.drawPlan(e.id)}
	first.created = e.post(e.path, e.prepare(first.plan, false))
	if first.created.acknowledged() { // or else it could still arrive after the change
		e.change(first)
	}
	e.expect(notHandled, first.unmet)
}

// prepare returns the body of the request for a plan.
func (e entry) prepare(p plan, overwrite bool) map[string]any {
	e.world.address(p.task, destination{app: e.app, path: e.route})
	body := p.fields(e.isReminder)
	body["data"], body["overwrite"] = p.task, overwrite
	return body
}

func (e entry) change(first *series) {
	beforeDue := e.between(0, first.delay-500*time.Millisecond)
	anyTime := pick(e.dice, beforeDue, first.delay+e.between(0, period))
	switch e.number(1, 8) {
	case 1, 2:
		time.Sleep(anyTime)
		path := e.path
		if !e.isReminder && e.chance(30) {
			path = "/v1.0/jobs?prefix=" + e.id + "."
		}
		first.withdrawn = e.request(http.MethodDelete, path, "")
	case 3:
		time.Sleep(anyTime)
		second := &series{entry: e, plan: e.drawPlan(e.id + "-new")}
		second.created = e.post(e.path, e.prepare(second.plan, true))
		first.withdrawn = second.created
		e.expect(notHandled, second.unmet)
	case 4:
		time.Sleep(beforeDue)
		e.createDuplicate(first)
	case 5:
		if keepsProgress := !e.isReminder && first.firings > 1 && first.ttl == 0; keepsProgress {
			time.Sleep(beforeDue)
			e.post(e.path, e.prepare(first.plan, true))
		}
	case 6:
		e.deleteAsStranger()
	}
}

// createDuplicate uses the name again, without overwrite.
func (e entry) createDuplicate(first *series) {
	duplicate := &series{entry: e, plan: e.drawPlan(e.id + "-duplicate")}
	o := e.try(http.MethodPost, e.path, toJSON(e.prepare(duplicate.plan, false)))
	if o.responded.Before(first.due().from) && !e.world.mayHaveForgotten(theScheduler, first.created.sent, o.responded) {
		e.expectStatus(o, http.StatusConflict)
	}
	duplicate.created = o
	e.expect(notHandled, duplicate.unmet)
}

// deleteAsStranger deletes the same name for another app or namespace, which must change nothing here.
func (e entry) deleteAsStranger() {
	stranger := *e.story
	stranger.app = pick(e.dice, e.world.apps...)
	if hostsType := stranger.app.id == e.app.id; stranger.app != e.app && (hostsType || !e.isReminder) {
		stranger.request(http.MethodDelete, e.path, "")
	}
}

// series is the firings of one plan.
type series struct {
	entry
	plan
	// withdrawn is the request to delete or replace it, or the zero value.
	created, withdrawn outcome
}

// dueAfter returns the earliest and the latest time at which a delay ends that has begun during a request.
func (o outcome) dueAfter(delay time.Duration) span {
	return span{o.sent.Add(delay).Truncate(time.Microsecond), o.responded.Add(delay)} // the precision of the scheduler
}

// mayHaveActed is false for the zero value.
func (o outcome) mayHaveActed() bool { return !o.sent.IsZero() && !o.refused() }

func (r *series) due() span { return r.created.dueAfter(r.delay) }

// unmet checks the attempts so far, and returns those that are missing.
func (r *series) unmet() string {
	w, id := r.world, r.task.ID
	attempts := w.attemptsAt(id)
	if len(attempts) > 0 {
		r.checkBounds(attempts)
	}
	if !r.created.acknowledged() {
		return ""
	}
	isComplete := r.compareWithModel(attempts)
	lastMustSucceed := r.retries == endless && r.ttl == 0
	mustSucceed := lastMustSucceed && r.declared != nil
	lastPlanned := r.due().from.Add(time.Duration(r.firings-1) * period)
	lastHasSucceeded := slices.ContainsFunc(attempts, func(a attempt) bool { return a.succeeded && !a.began.Before(lastPlanned) })
	switch {
	case r.withdrawn.mayHaveActed() || !r.kept(r.created, theScheduler):
		return ""
	case lastMustSucceed && !lastHasSucceeded:
		return fmt.Sprintf("%s has had %d attempts, and its last firing has not succeeded", id, len(attempts))
	case w.isFaultless(time.Now()):
		return unless(isComplete, "%s has had only %d attempts", id, len(attempts))
	case mustSucceed:
		attempts = slices.DeleteFunc(attempts, func(a attempt) bool { return !a.succeeded })
	}
	// A fault may repeat a firing, which must not stand in for a later one.
	for n := range r.firings {
		planned := r.due().from.Add(time.Duration(n) * period)
		attempts = slices.DeleteFunc(attempts, func(a attempt) bool { return a.began.Before(planned) })
		mayBeUnseen := !mustSucceed && w.mayLoseRequests(r.app, span{from: planned})
		if len(attempts) < r.firings-n && !mayBeUnseen {
			return fmt.Sprintf("%s has had %d of its %d firings from %s on", id, len(attempts), r.firings-n, w.clock(planned))
		}
	}
	return ""
}

// checkBounds has the rules that hold under all faults.
func (r *series) checkBounds(attempts []attempt) {
	w, id, due := r.world, r.task.ID, r.due().from
	first, last := attempts[0].began, attempts[len(attempts)-1].began
	if r.created.refused() {
		w.violate(refusedButDone, "%s", id)
	}
	if first.Before(due) {
		w.violate(firedEarly, "%s was due at %s, and handled at %s", id, w.clock(due), w.clock(first))
	}
	if !r.isShared {
		w.noteDelay(delay{what: "the first firing of " + id, span: span{r.due().to, first}, apps: []*app{r.app}})
	}
	// Only a fault keeps a firing on its way for more than a moment.
	gone := r.withdrawn.responded
	if r.kept(r.withdrawn, theScheduler) && (gone.Before(due) || last.After(gone.Add(time.Second)) && w.isFaultless(last)) {
		w.violate(firedAfterEnd, "%s was withdrawn at %s, and handled at %s", id, w.clock(gone), w.clock(last))
	}
}

// compareWithModel requires that the attempts before the first fault are exactly those that the plan and their own
// results call for. It reports whether no other attempt must follow.
func (r *series) compareWithModel(attempts []attempt) (isComplete bool) {
	w, id := r.world, r.task.ID
	next, expiry := r.due(), r.created.dueAfter(r.delay+r.ttl)
	firings, failures := 0, 0
	checkOverdue := func(at time.Time) {
		limit := next.to.Add(firingSlack)
		wasWithdrawn := r.withdrawn.mayHaveActed() && r.withdrawn.sent.Before(limit)
		if at.After(limit) && !r.isShared && !wasWithdrawn && w.isFaultless(limit) {
			w.violate(handledLate, "%s has had no attempt between %s and %s", id, w.clock(next.from), w.clock(limit))
		}
	}
	for i, a := range attempts {
		if !w.isFaultless(a.began) {
			break
		}
		switch {
		case firings == r.firings:
			w.violate(handledTwice, "%s had finished its %d firings before %s", id, firings, w.clock(a.began))
			return true
		case a.began.Before(next.from):
			w.violate(firedEarly, "%s was due again at %s, and handled at %s", id, w.clock(next.from), w.clock(a.began))
		}
		checkOverdue(a.began)
		if a.ended.IsZero() {
			return false
		}
		retry := r.retryAfter(a.ended, failures+1)
		planned := r.created.dueAfter(r.delay + time.Duration(firings+1)*period)
		retries := !a.succeeded && failures < r.retries
		if retries && r.ttl > 0 && expiry.overlaps(retry) {
			return true // nobody knows whether the retry comes before the expiry
		}
		if yields := r.declared == nil && firings+1 < r.firings; retries && yields {
			wasRetried := i+1 < len(attempts) && attempts[i+1].began.Before(planned.from)
			mayCatchUp := !a.began.Before(planned.from)
			if mayCatchUp || planned.overlaps(retry) && !wasRetried {
				return true // nobody knows whether the next attempt is a retry or the next firing
			}
			retries = retry.from.Before(planned.from)
		}
		if retries && (r.ttl == 0 || retry.to.Before(expiry.from)) {
			failures, next = failures+1, retry
			continue
		}
		firings, failures = firings+1, 0
		next = span{latest(planned.from, a.ended), latest(planned.to, a.ended)}
	}
	if firings < r.firings {
		checkOverdue(time.Now())
	}
	return firings == r.firings
}
