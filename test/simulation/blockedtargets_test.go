package simulation

import (
	"fmt"
	"time"
)

// The story of an event behind many that cannot be delivered yet, or at all.

const (
	sharedTopic = "shared"
	sharedRoute = `{rules: [{invokeActor: {type: Actor-APP, method: handle, id: 'event.data.id.endsWith("-busy") ? "busy" : event.data.id'}}]}`
	// busyEvents keep their actor busy for twice the promptBound.
	busyEvents = 20
	// sharedRate lets all of them arrive twice in its minute, as they may after lost acknowledgements.
	sharedRate = 2*busyEvents + 2
	// sharedMaxConcurrent leaves room while each replica calls the busy actor.
	sharedMaxConcurrent = 5
)

// overtake requires that neither the backlog of one actor nor events that reach no actor delay the event of another.
// It runs once in a history without faults.
func (s *story) overtake() {
	w := s.world
	s.app.request()
	time.Sleep(wakeTime)
	send := func(actor string, t task) publication {
		w.address(t, destination{app: s.app, path: s.app.actorPath(actor) + "/method/handle", caller: s.app.id})
		return s.publishAfter(0, s.app, sharedTopic, t, nil)
	}
	for range sharedRate {
		s.publishAfter(0, s.app, sharedTopic, "it names no actor", nil)
	}
	for n := range busyEvents {
		send("busy", task{ID: fmt.Sprint(s.id, "-", n, "-busy"), Takes: 1200 * time.Millisecond})
	}
	last := send(s.id, task{ID: s.id})
	s.expect(notHandled, func() string {
		attempts := w.attemptsAt(s.id)
		if len(attempts) > 0 {
			w.noteDelay(delay{what: "the event " + s.id, span: span{last.responded, attempts[0].began}, apps: []*app{s.app}})
		}
		return unless(len(attempts) > 0 || !last.kept() || w.mayLoseRequests(s.app, span{last.sent, last.responded.Add(promptBound)}), "%s has had no attempt", s.id)
	})
}
