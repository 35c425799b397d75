package simulation

import (
	"net/http"
	"time"
)

// duplicateWindow is how long after its completion an instance refuses the start that has created it.
const duplicateWindow = 10 * time.Minute

// repeatStart sends one start three times, as a client that misses the responses. The instance may have completed or
// continued as new by then. It must run once, and checkRepetitions counts its payments.
func (s *story) repeatStart() {
	w := s.world
	s.id += reusedSuffix // A fault can hold a repetition until the window has passed.
	steps := s.healthyActivities(2, pick(s.dice, 0, 2*time.Second))
	if s.chance(50) {
		steps = []step{steps[0], {Op: opContinue}, steps[1]}
	}
	p := s.adopt(program{Steps: steps})
	first := s.launchAt(p, time.Time{})
	if first.refused() {
		return
	}
	windowEnd := first.sent.Add(duplicateWindow)
	for range 2 {
		time.Sleep(s.between(0, promptBound))
		again, _ := s.sendStart(p, time.Time{})
		if s.keptByStore(first) && again.responded.Before(windowEnd) {
			s.expectStatus(again, http.StatusConflict)
		}
	}
	s.expect(startedTwice, func() string {
		in := w.ledger.get(s.id)
		return unless(in == nil || in.starts == 1 || in.started.After(windowEnd), "%s, by a repeated request", s.id)
	})
}
