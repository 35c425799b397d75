package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// busyTime is the time in which the stories of a history begin.
const busyTime = 20 * time.Second

// story is one client's use of one feature. It makes requests, and says what it expects from those that succeed.
type story struct {
	*dice
	world *world
	app   *app
	id    string
	// inBurst says that the story is one of many alike, whose data has some padding.
	inBurst bool
	// orderingKey is sent with the starts through the API, or "".
	orderingKey string
}

// drawWorkload starts a few stories. With a quota or limits, one app may also get a burst of one kind,
// or one wide workflow.
func (w *world) drawWorkload(d *dice) {
	kinds := []func(*story){(*story).workflowByAPI, (*story).workflowByAPI}
	add := func(kind func(*story), allowed bool) {
		if allowed {
			kinds = append(kinds, kind)
		}
	}
	has := w.settings.has
	add((*story).workflowByEvent, has(targets))
	add((*story).workflowByJob, has(scheduledFlows))
	add((*story).entity, has(raiseOrStart))
	kinds = append(kinds, w.settings.storiesOfHandlers()...)

	// Most stories are of one app, so that they meet.
	main := pick(d, w.apps...)
	number := 0
	begin := func(kind func(*story), a *app, after time.Duration, inBurst bool) {
		number++
		s := &story{dice: d.split(), world: w, app: a, id: fmt.Sprint("s", number), inBurst: inBurst}
		w.clients.Go(func() {
			time.Sleep(after)
			kind(s)
		})
	}
	for range d.number(3, 9) {
		begin(pick(d, kinds...), pick(d, main, pick(d, w.apps...)), d.between(0, busyTime), false)
	}
	if has(raisedEvents) {
		begin((*story).earlyEvent, main, d.between(0, busyTime/2), false)
	}
	if has(termination) {
		begin((*story).terminateWhileStarting, main, d.between(0, busyTime/2), false)
	}
	if has(failedReruns) && !has(timeouts) { // With timeouts, the workflow retries every failure.
		begin((*story).rerunFromFailure, main, d.between(0, busyTime), false)
	}
	if has(limitedTopics) {
		begin((*story).flood, main, d.between(0, busyTime/2), false)
	}
	if has(limits) {
		begin((*story).crowd, main, d.between(0, busyTime/4), false)
	}
	if len(w.outages) == 0 && !w.settings.hasQuota() {
		begin((*story).startTwice, main, d.between(0, busyTime/4), false)
		if has(continueAsNew) || has(unawaited) {
			begin((*story).lateResult, main, d.between(0, busyTime/4), false)
		}
		if has(continueAsNew) || has(termination) {
			begin((*story).terminateAfterContinue, main, d.between(0, busyTime/4), false)
		}
		if w.settings.hasActors() {
			begin((*story).overtake, main, d.between(0, busyTime/4), false)
		}
		if has(unrecordedWaits) || has(dotnetWorker) {
			begin((*story).largeEvent, main, d.between(0, busyTime/4), false)
		}
	}
	if w.settings.namespaceQuota > 0 {
		begin((*story).fillNamespace, main, 0, false)
	}
	if has(rates) {
		w.beginTenants(d, main, begin)
	}
	if has(queues) {
		begin((*story).useQueue, main, d.between(0, busyTime/4), false)
	}
	if has(maxRunning) || has(orderingKeys) {
		begin((*story).fillQueues, main, d.between(0, busyTime/2), false)
	}
	if has(failedSteps) {
		begin((*story).outlastFailures, main, d.between(0, busyTime/2), false)
	}
	if has(continueAsNew) {
		begin((*story).payAndContinue, main, d.between(0, busyTime), false)
	}
	if has(failedSteps) && !has(timeouts) {
		begin((*story).retryFamily, main, d.between(0, busyTime/2), false)
		begin((*story).retryWithHolds, main, d.between(0, busyTime/2), false)
	}
	if has(repeatedStarts) && !has(retention) { // A purge frees the ID.
		begin((*story).repeatStart, main, d.between(0, busyTime/2), false)
	}
	if has(lists) {
		begin((*story).list, main, d.between(0, busyTime), false)
	}
	if w.settings.hasQuota() || has(limits) && d.chance(20) {
		w.loaded = main
		kind, at := pick(d, kinds...), d.between(0, busyTime/2)
		if d.chance(25) {
			begin((*story).wideWorkflow, main, at, false)
			return
		}
		for i := range d.number(8, 24) {
			begin(kind, main, at+time.Duration(i)*100*time.Millisecond, true)
		}
	}
}

func (s *story) has(f feature) bool { return s.world.settings.has(f) }

func (s *story) padding() string {
	if !s.inBurst {
		return ""
	}
	return strings.Repeat("x", int(s.world.settings.quota())/12)
}

// outcome is what a client knows of its request.
type outcome struct {
	// status is 0 without a response.
	status          int
	body            string
	sent, responded time.Time
}

func (o outcome) acknowledged() bool { return o.status/100 == 2 }

// refused means that the request has had no effect. After any other error, it may have.
func (o outcome) refused() bool { return o.status/100 == 4 }

func (s *story) post(path string, body any) outcome {
	return s.request(http.MethodPost, path, toJSON(body))
}

// request sends a valid request, which must succeed unless a fault or the quota prevents that.
func (s *story) request(method, path, body string) outcome {
	o := s.try(method, path, body)
	s.expectStatus(o, successOf(method, path))
	return o
}

// successOf returns the status of a request that has succeeded.
func successOf(method, path string) int {
	if method == http.MethodGet || strings.Contains(path, "/method/") {
		return http.StatusOK
	}
	return http.StatusNoContent
}

// try sends a request whose caller passes the outcome to expectStatus.
func (s *story) try(method, path, body string) outcome {
	o := outcome{body: "no pod is ready", sent: time.Now()}
	p := s.app.readyPod(s.dice)
	if p == nil {
		s.world.note(s.id, "finds no ready pod of %s", s.app.name())
		o.responded = time.Now()
		return o
	}
	s.world.note(s.id, "to %s: %s %s %.8000s", p.name, method, path, withoutPadding.Replace(body))
	o.sent = time.Now()
	o.status, o.body = p.send(method, path, body)
	o.responded = time.Now()
	s.world.note(s.id, "gets %d %.400s", o.status, strings.TrimSpace(o.body))
	s.world.noteDelay(delay{span: span{o.sent, o.responded}, what: "the response to " + method + " " + path, apps: s.app.neighbours()})
	if o.status == http.StatusTooManyRequests {
		s.checkQuotaRefusal(o, len(body))
	}
	return o
}

var withoutPadding = strings.NewReplacer(`\`, "", "xxxxxxxxxx", "")

// expectStatus requires one of some statuses. A fault permits an unknown outcome, but no other refusal or success.
// try has checked a 429.
func (s *story) expectStatus(o outcome, permitted ...int) {
	w := s.world
	if slices.Contains(permitted, o.status) || o.status == http.StatusTooManyRequests {
		return
	}
	// A commit waits while the workflows of a full namespace have used up their reserve.
	waitsForSpace := (o.status == 0 || strings.Contains(o.body, "used up their reserve")) && w.wasCrowded(s.app.namespace, span{o.sent, o.responded})
	if o.acknowledged() || o.refused() || w.isCalm(o.sent, o.responded) && !waitsForSpace {
		w.violate(wrongStatus, "%s has got %d at %s, and not one of %v: %.400s", s.id, o.status, w.clock(o.responded), permitted, o.body)
	}
}

// kept reports whether a request was acknowledged, and no fault may have lost it. The first keeper has stored it before
// the response. The others get it at some later time.
func (s *story) kept(o outcome, first keeper, later ...keeper) bool {
	lost := s.world.mayHaveForgotten(first, o.sent, o.responded)
	for _, k := range later {
		lost = lost || s.world.mayHaveForgotten(k, o.sent, time.Now())
	}
	return o.acknowledged() && !lost
}

// insist repeats a request that a workflow needs, as its sender would: after an error, and after the faults if one may
// have lost it. It ends when the instance is missing or has ended.
func (s *story) insist(send func() outcome, isKept func(outcome) bool) {
	last := send()
	for range 2 {
		if !last.acknowledged() && !last.refused() {
			time.Sleep(s.between(time.Second, 5*time.Second))
			last = send()
		}
	}
	<-s.world.healed
	for range 20 {
		if in := s.world.ledger.get(s.id); isKept(last) || in != nil && in.end != nil || in == nil && last.refused() && last.sent.After(s.world.healedAt) {
			return
		}
		time.Sleep(5 * time.Second)
		last = send()
	}
	s.world.violate(requestsFail, "%s: %d %s", s.id, last.status, last.body)
}

// expectation is something that must come true after the faults have ended.
type expectation struct {
	rule
	app *app
	// unmet returns what is missing, or "".
	unmet func() string
}

func (s *story) expect(r rule, unmet func() string) {
	s.world.mu.Lock()
	defer s.world.mu.Unlock()
	s.world.expectations = append(s.world.expectations, expectation{r, s.app, unmet})
}
