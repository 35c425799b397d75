package simulation

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

// The stories of jobs, reminders and events.

// untilSuccess is a failure policy, so that no fault uses up the retries of a firing.
var untilSuccess = map[string]any{"constant": map[string]string{"interval": "2s"}}

// period is that of jobs and reminders that repeat.
const period = 5 * time.Second

func (s *story) drawTask() task {
	return task{ID: s.id, Takes: pick(s.dice, 0, 0, 2*time.Second), Failures: pick(s.dice, 0, 0, 0, 1), Padding: s.padding()}
}

func (s *story) drawDelay() time.Duration { return time.Duration(s.number(1, 25)) * time.Second }

// drawJob returns a job without data, and how often it fires.
func (s *story) drawJob(delay time.Duration) (job map[string]any, firings int) {
	job = map[string]any{"dueTime": delay.String(), "failurePolicy": untilSuccess}
	firings = pick(s.dice, 1, 1, 3)
	if firings > 1 {
		job["schedule"], job["repeats"] = "@every "+period.String(), firings
	}
	return job, firings
}

func (s *story) job() {
	delay := pick(s.dice, s.drawDelay(), s.drawDelay(), never)
	job, firings := s.drawJob(delay)
	job["data"] = s.drawTask()
	if delay != never {
		o := s.post("/v1.0/jobs/"+s.id, job)
		s.expectHandled(o, delay, firings, func() bool { return s.kept(o, theScheduler) })
		return
	}
	s.world.mu.Lock()
	s.world.distantJobs[s.id] = true
	s.world.mu.Unlock()
	o := s.post("/v1.0/jobs/"+s.id, job)
	s.expect(notHandled, func() string {
		listed := slices.ContainsFunc(s.world.jobs(), func(r schedulerapi.Record) bool { return r.Key.Name == s.id })
		return unless(listed || !s.kept(o, theScheduler), "the scheduler lacks the job %s", s.id)
	})
}

func (s *story) reminder() {
	delay, firings := s.drawDelay(), pick(s.dice, 1, 1, 3)
	reminder := map[string]any{"dueTime": delay.String(), "data": s.drawTask(), "failurePolicy": untilSuccess}
	if firings > 1 {
		reminder["period"] = fmt.Sprintf("R%d/PT%.0fS", firings, period.Seconds())
	}
	o := s.post(fmt.Sprintf("/v1.0/actors/%s/%d/reminders/%s", s.app.actorType(), s.number(1, 3), s.id), reminder)
	s.expectHandled(o, delay, firings, func() bool { return s.kept(o, theScheduler) })
}

// event goes to a handler or an actor, of this app or its neighbour.
func (s *story) event() {
	receiver, kind := pick(s.dice, s.app.neighbours()...), appTopic
	if s.has(targets) && s.has(reminders) && s.chance(50) {
		kind = actorTopic
	}
	p := s.publish(receiver, kind, s.drawTask())
	s.expectHandled(p.outcome, p.delay, 1, func() bool { return p.kept() && !s.isDeadLetter(receiver) })
}

// publication is a request to publish an event.
type publication struct {
	outcome
	delay time.Duration
	// kept reports whether the event must reach its subscriber, and then the keepers in the arguments.
	kept func(then ...keeper) bool
}

// publish may delay the event.
func (s *story) publish(receiver *app, kind string, data any) (p publication) {
	path := "/v1.0/publish/broker/" + receiver.topic(kind)
	p.kept = func(then ...keeper) bool { return s.kept(p.outcome, theBroker, then...) }
	if s.has(delayedEvents) && s.chance(70) {
		p.delay = s.drawDelay()
		path += "?metadata.deliverAfter=" + p.delay.String()
		p.kept = func(then ...keeper) bool { return s.kept(p.outcome, theScheduler, append(then, theBroker)...) }
	}
	p.outcome = s.post(path, data)
	return p
}

func (s *story) isDeadLetter(receiver *app) bool {
	return slices.ContainsFunc(s.world.broker.messages(receiver.topic(deadTopic)), func(m *message) bool {
		return bytes.Contains(m.Data, fmt.Appendf(nil, `"id":%q`, s.id))
	})
}

// expectHandled expects the story's task to succeed at least a number of times, if isOwed.
func (s *story) expectHandled(o outcome, delay time.Duration, firings int, isOwed func() bool) {
	w, due := s.world, o.sent.Add(delay).Truncate(time.Microsecond) // the precision of the scheduler
	s.expect(notHandled, func() string {
		handled := w.handledAt(s.id)
		if len(handled) > 0 {
			s.checkFirstAttempt(o, due, handled[0])
		}
		return unless(len(handled) >= firings || !isOwed(), "%s was handled %d times, not %d", s.id, len(handled), firings)
	})
}

func (s *story) checkFirstAttempt(o outcome, due, handled time.Time) {
	w := s.world
	const patience = 2 * time.Minute
	switch {
	case o.status == http.StatusTooManyRequests:
		w.violate(refusedButDone, "%s", s.id)
	case handled.Before(due):
		w.violate(firedEarly, "%s was due at %s, and handled at %s", s.id, w.clock(due), w.clock(handled))
	case handled.Sub(due) > patience && !w.wasDisturbed(due, handled) && s.app != w.loaded:
		w.violate(heldUp, "%s was due at %s, and handled at %s", s.id, w.clock(due), w.clock(handled))
	}
}

// unless returns the text if a condition does not hold, and otherwise "".
func unless(holds bool, format string, args ...any) string {
	if holds {
		return ""
	}
	return fmt.Sprintf(format, args...)
}
