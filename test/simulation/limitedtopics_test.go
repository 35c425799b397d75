package simulation

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// The story of a subscription with a concurrency limit and a rate.

var topicLimitExceeded = rule{5, "the concurrency limit or the rate of a subscription was exceeded"}

const (
	limitedTopic       = "limited"
	topicMaxConcurrent = 2
	topicRate          = 3
	topicPeriod        = 2 * time.Second
	// deliverySlack is how much the times from a permit to the handler may differ between two events.
	deliverySlack = 100 * time.Millisecond
)

// metadataOf returns that of the subscription to a kind of topic.
func metadataOf(kind string) string {
	switch kind {
	case limitedTopic:
		return fmt.Sprintf("{maxConcurrent: %d, rate: %d/%s}", topicMaxConcurrent, topicRate, topicPeriod)
	case sharedTopic:
		return fmt.Sprintf("{maxConcurrent: %d, rate: %d/1m}", sharedMaxConcurrent, sharedRate)
	}
	return "{}"
}

// flood publishes more events at once than the limits allow. Quick ones meet the rate, and slow ones the concurrency limit.
// A history has only one flood.
func (s *story) flood() {
	s.app.request()
	time.Sleep(wakeTime)
	events := make([]*sentEvent, 8)
	var clients sync.WaitGroup
	for n := range events {
		other := *s
		other.dice = s.split()
		e := &sentEvent{task: task{ID: fmt.Sprint(s.id, "-", n), Takes: pick(s.dice, time.Millisecond, topicPeriod), Failures: pick(s.dice, 0, 0, 0, 1)}}
		events[n] = e
		s.world.address(e.task, destination{app: s.app, path: "/event/" + limitedTopic})
		clients.Go(func() { e.publication = other.publishAfter(0, s.app, limitedTopic, e.task, nil) })
	}
	clients.Wait()
	s.expect(notHandled, func() string {
		var all []attempt
		var missing []string
		for _, e := range events {
			attempts := s.world.attemptsAt(e.task.ID)
			all = append(all, attempts...)
			if e.kept() && !slices.ContainsFunc(attempts, hasSucceeded) {
				missing = append(missing, e.task.ID)
			}
		}
		s.checkFlood(all, events)
		return strings.Join(missing, ", ")
	})
}

func (s *story) checkFlood(all []attempt, events []*sentEvent) {
	w := s.world
	slices.SortFunc(all, func(a, b attempt) int { return a.began.Compare(b.began) })
	// As for activities, a rate also holds while pods are killed and rolled out.
	slotsLost := w.slotLosses(freesSharedSlots)
	startsLost := w.spansOf(func(o outage) bool { return o.holdsMessages || strings.HasPrefix(o.name, schedulerFaults) })
	var busy []span
	for i, a := range all {
		busy = append(busy, span{a.began, a.ended}.extended(topicPeriod))
		running := slices.DeleteFunc(slices.Clone(all[:i]), func(earlier attempt) bool { return !earlier.ended.IsZero() && !earlier.ended.After(a.began) })
		lastPeriod := span{a.began.Add(-topicPeriod), a.began}
		switch {
		case len(running) >= topicMaxConcurrent && !slices.ContainsFunc(slotsLost, lastPeriod.overlaps):
			w.violate(topicLimitExceeded, "%s handles %d events at %s", s.app.name(), len(running)+1, w.clock(a.began))
		case i >= topicRate && a.began.Sub(all[i-topicRate].began) < topicPeriod-deliverySlack && !slices.ContainsFunc(startsLost, lastPeriod.overlaps):
			w.violate(topicLimitExceeded, "%s has begun %d events from %s to %s", s.app.name(), topicRate+1, w.clock(all[i-topicRate].began), w.clock(a.began))
		}
	}
	for _, e := range events {
		if attempts, copies := w.attemptsAt(e.task.ID), e.copiesIn(limitedTopic); len(attempts) > 0 && len(copies) > 0 {
			w.noteDelay(delay{what: "the event " + e.task.ID, span: span{copies[0].at, attempts[0].began}, apps: []*app{s.app}, busy: busy})
		}
	}
}
