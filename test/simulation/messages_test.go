package simulation

import (
	"bytes"
	"fmt"
	"net/url"
	"slices"
	"time"
)

// The stories of events.

var unearnedDeadLetter = rule{1, "an event that has not failed is a dead letter"}

const (
	// eventTTL outlasts the time in which the autoscaler wakes a subscriber.
	eventTTL = pollInterval + 2*wakeTime
	// drop is the verdict on an event that the app does not want.
	drop = "DROP"
)

// publication is a request to publish an event.
type publication struct {
	outcome
	story    *story
	receiver *app
	kind     string
	data     string
	delay    time.Duration
}

// publish may delay the event.
func (s *story) publish(receiver *app, kind string, data any) publication {
	return s.publishAfter(s.drawEventDelay(), receiver, kind, data, nil)
}

func (s *story) drawEventDelay() time.Duration {
	if s.has(delayedEvents) && s.chance(70) {
		return s.drawDelay()
	}
	return 0
}

func (s *story) publishAfter(delay time.Duration, receiver *app, kind string, data any, metadata map[string]string) publication {
	query := url.Values{}
	for name, value := range metadata {
		query.Set("metadata."+name, value)
	}
	if delay > 0 {
		query.Set("metadata.deliverAfter", delay.String())
	}
	o := s.post("/v1.0/publish/broker/"+receiver.topic(kind)+"?"+query.Encode(), data)
	return publication{outcome: o, story: s, receiver: receiver, kind: kind, data: toJSON(data), delay: delay}
}

// copiesIn returns the messages with the event's data that the broker has ever got for a topic.
func (p publication) copiesIn(kind string) []*message {
	return slices.DeleteFunc(p.story.world.broker.messages(p.receiver.topic(kind)), func(m *message) bool { return !bytes.Contains(m.Data, []byte(p.data)) })
}

// kept reports whether the event must reach its subscriber, and then the keepers in the arguments.
func (p publication) kept(then ...keeper) bool {
	w := p.story.world
	if !p.acknowledged() || slices.ContainsFunc(then, func(k keeper) bool { return w.mayHaveForgotten(k, p.sent, time.Now()) }) {
		return false
	}
	if copies := p.copiesIn(p.kind); len(copies) > 0 {
		return slices.ContainsFunc(copies, func(m *message) bool { return !w.mayHaveForgotten(theBroker, m.at, m.at) })
	}
	return p.delay == 0 || p.story.kept(p.outcome, theScheduler)
}

// sentEvent is an event with a task.
type sentEvent struct {
	publication
	task task
	// expires says that the event has the eventTTL.
	expires bool
	// withdrawn is the request to cancel or replace it, or the zero value.
	withdrawn outcome
}

// event goes to a handler or an actor, of this app or its neighbour.
func (s *story) event() {
	receiver, kinds := pick(s.dice, s.app.neighbours()...), []string{appTopic, appRetryTopic}
	if s.has(targets) && s.world.settings.hasActors() {
		kinds = append(kinds, actorTopic, actorRetryTopic)
	}
	s.several(func(s *story) {
		kind, delay := pick(s.dice, kinds...), s.drawEventDelay()
		if delay == 0 || s.chance(60) {
			s.expect(notHandled, s.sendEvent(s.drawTask(s.id), receiver, kind, delay, "").unmet)
			return
		}
		e := s.sendEvent(s.drawTask(s.id), receiver, kind, delay, s.id)
		if e.acknowledged() { // or else it could still arrive after the change
			time.Sleep(s.between(0, delay/2))
			e.withdrawn = s.withdraw(e)
		}
		s.expect(notHandled, e.unmet)
	})
}

// sendEvent takes the deliverKey of a delayed event, or "".
func (s *story) sendEvent(t task, receiver *app, kind string, delay time.Duration, key string) *sentEvent {
	e := &sentEvent{task: t}
	metadata := map[string]string{}
	if key != "" {
		metadata["deliverKey"] = key
	}
	to := destination{app: receiver, path: receiver.actorPath(t.ID) + "/method/handle", caller: receiver.id}
	if kind == appTopic || kind == appRetryTopic {
		to = destination{app: receiver, path: "/event/" + kind}
		e.task.Verdict = pick(s.dice, "", "", "RETRY", drop)
	}
	if kind == appRetryTopic && e.task.Verdict != drop && !s.inBurst && s.chance(15) {
		e.expires, e.task.Failures = true, endless
		metadata["ttlInSeconds"] = fmt.Sprint(eventTTL.Seconds())
	}
	s.world.address(e.task, to)
	e.publication = s.publishAfter(delay, receiver, kind, e.task, metadata)
	return e
}

// withdraw cancels or replaces a delayed event, whose key is its ID.
func (s *story) withdraw(e *sentEvent) outcome {
	if s.chance(50) {
		return s.publishAfter(0, e.receiver, e.kind, "", map[string]string{"deliverKey": e.task.ID, "deliverCancel": "true"}).outcome
	}
	replacement := s.sendEvent(s.drawTask(e.task.ID+"-new"), e.receiver, e.kind, s.drawDelay(), e.task.ID)
	s.expect(notHandled, replacement.unmet)
	return replacement.outcome
}

// unmet checks what has happened to the event so far, and returns what is missing.
func (e *sentEvent) unmet() string {
	w, id := e.story.world, e.task.ID
	letters := e.copiesIn(deadTopic) // first, so that each has its attempt
	attempts := w.attemptsAt(id)
	e.checkPublished()
	if len(letters) > 0 && !e.hasEarned(letters[0], attempts) {
		w.violate(unearnedDeadLetter, "%s, at %s", id, w.clock(letters[0].at))
	}
	if len(attempts) > 0 {
		e.compareWithModel(attempts)
	}

	wasWithdrawn := e.withdrawn.mayHaveActed() && len(e.copiesIn(e.kind)) == 0
	switch {
	case !e.kept() || wasWithdrawn || slices.ContainsFunc(attempts, hasSucceeded):
		return ""
	case hasDeadLetters(e.kind):
		return unless(len(letters) > 0, "%s has had %d attempts without success, and is no dead letter", id, len(attempts))
	case e.task.Verdict == drop:
		return unless(len(attempts) > 0, "%s has had no attempt", id)
	case e.expires:
		mayMissAll := !w.isFaultless(time.Now()) || w.loaded != nil
		return unless(len(attempts) > 0 || mayMissAll, "%s has had no attempt before its expiry", id)
	}
	return fmt.Sprintf("%s has had %d attempts without success", id, len(attempts))
}

// checkPublished checks when and how often the broker has got the event.
func (e *sentEvent) checkPublished() {
	w, id, due, copies := e.story.world, e.task.ID, e.dueAfter(e.delay), e.copiesIn(e.kind)
	if len(copies) == 0 {
		return
	}
	first, limit := copies[0].at, due.to.Add(firingSlack)
	w.noteDelay(delay{what: "the publication of " + id, span: span{due.to, first}, apps: []*app{e.story.app}})
	switch {
	case e.refused():
		w.violate(refusedButDone, "%s", id)
	case first.Before(due.from):
		w.violate(firedEarly, "%s was due at %s, and published at %s", id, w.clock(due.from), w.clock(first))
	case e.story.kept(e.withdrawn, theScheduler) && e.withdrawn.responded.Before(due.from):
		w.violate(firedAfterEnd, "%s was withdrawn at %s, and published at %s", id, w.clock(e.withdrawn.responded), w.clock(first))
	case first.After(limit) && w.isFaultless(limit):
		w.violate(handledLate, "%s was due at %s, and published at %s", id, w.clock(due.from), w.clock(first))
	case len(copies) > 1 && w.isFaultless(copies[1].at):
		w.violate(handledTwice, "%s was published %d times", id, len(copies))
	}
}

// hasEarned reports whether the event has failed before its dead letter. The call of an actor also fails if its turn is
// cut off, or if the connection between two sidecars breaks.
func (e *sentEvent) hasEarned(letter *message, attempts []attempt) bool {
	w := e.story.world
	switch {
	case !hasDeadLetters(e.kind):
		return false
	case slices.ContainsFunc(attempts, func(a attempt) bool { return !a.succeeded }) || w.mayLoseRequests(e.receiver, span{e.sent, letter.at}):
		return true
	case e.kind != actorTopic:
		return false
	case len(attempts) > 0:
		return !w.isFaultless(letter.at, rollouts)
	}
	return !w.isFaultless(letter.at, rollouts, appCrashes, brokerFaults, schedulerFaults)
}

// compareWithModel checks the time of the first attempt, and the number of those before the first fault.
func (e *sentEvent) compareWithModel(attempts []attempt) {
	w, id, copies := e.story.world, e.task.ID, e.copiesIn(e.kind)
	if len(copies) == 0 {
		w.violate(misdelivered, "%s was handled, but its topic has never had it", id)
		return
	}
	if sharesSlots := w.loaded != nil && w.loaded.namespace == e.receiver.namespace; !sharesSlots {
		w.noteDelay(delay{what: "the event " + id, span: span{copies[0].at, attempts[0].began}, apps: []*app{e.receiver}})
	}

	most := e.task.Failures + 1
	if hasDeadLetters(e.kind) || e.task.Verdict == drop {
		most = 1
	}
	if w.settings.lostAcks > 0 {
		most++
	}
	if len(attempts) > most && w.isFaultless(attempts[most].began) {
		w.violate(handledTwice, "%s has had %d attempts, and not %d", id, len(attempts), most)
	}
	last := attempts[len(attempts)-1].began
	if e.expires && last.After(e.dueAfter(e.delay+eventTTL).to) && w.isFaultless(last) {
		w.violate(firedAfterEnd, "%s had expired before %s", id, w.clock(last))
	}
}
