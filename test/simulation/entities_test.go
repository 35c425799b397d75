package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	sdk "github.com/dapr/durabletask-go/task"
)

// The stories of events that start their instance. Such an instance is an entity, which runs an empty program after it
// has collected some events.

var (
	notConsumed   = rule{1, "an acknowledged event was consumed by no instance"}
	consumedTwice = rule{2, "an event was consumed twice"}
	failureErased = rule{1, "a successor has erased a failed instance"}
	replayFailed  = rule{3, "a replay has failed a healthy workflow in its worker"}
)

const (
	entityTopic  = "entity"
	entityTarget = `raiseEvent: {name: signal, id: event.data.id, input: event.data.input, orStart: {name: NAME, input: event.data.program}}`
	entitySuffix = "-entity"
	// collectTime is how long an entity collects events, and how long its activity takes.
	collectTime = time.Second
	// entityBacklog is a number of concurrent events of which the sidecar holds some back.
	entityBacklog = 30
)

func isEntity(id string) bool { return strings.HasSuffix(id, entitySuffix) }

// isFailedRun reports whether an ID names a copy of an entity's failed instance.
func isFailedRun(id string) bool { return strings.Contains(id, entitySuffix+"-failed-") }

// checkFailedRun runs after each commit, and needs mu. A restore may lose the copy just before the successor's commit.
func (l *ledger) checkFailedRun(before, in *instance) {
	replaced := isEntity(in.id) && len(before.history) > 0 && in.starts > before.starts
	if !replaced || before.status() != "FAILED" || l.lost[storyOf(in.id)] {
		return
	}
	for _, other := range l.instances {
		if isFailedRun(other.id) && other.execution() == before.execution() && other.status() == "FAILED" {
			return
		}
	}
	l.history.violate(failureErased, "%s", in)
}

// checkReplay runs for each response of a worker, which would log a failure even if no sidecar commits it.
func (w *world) checkReplay(turn *protos.WorkflowResponse) {
	for _, a := range turn.GetActions() {
		failure := a.GetCompleteWorkflow().GetFailureDetails()
		unplanned := failure != nil && !strings.HasPrefix(failure.GetErrorMessage(), plannedFailure)
		if unplanned && isEntity(turn.GetInstanceId()) && w.isFaultless(time.Now()) {
			w.violate(replayFailed, "%s: %s", turn.GetInstanceId(), failure.GetErrorMessage())
		}
	}
}

// collect passes its first event, and those that follow it closely, to an activity. Only the input of that shows which
// events it has consumed. Those that arrive during the activity enter the history too, but belong to the next instance,
// unless it ignores them. Then only its next wait shows that it has read them.
func (k worker) collect(ctx *sdk.WorkflowContext, ignores bool) error {
	var event string
	if err := ctx.WaitForSingleEvent(signal, -1).Await(&event); err != nil {
		return err // The Go SDK reports a mismatch with the history here.
	}
	batch := []string{string(ctx.ID), event}
	_ = ctx.CreateTimer(collectTime).Await(nil)
	for ctx.WaitForSingleEvent(signal, 0).Await(&event) == nil {
		batch = append(batch, event)
	}
	input := activityInput{Instance: strings.Join(batch, " "), Step: step{Op: opActivity, Time: collectTime}}
	_ = ctx.CallActivity("work", sdk.WithActivityInput(input)).Await(nil)
	if ignores {
		for ctx.WaitForSingleEvent(signal, 0).Await(nil) == nil {
			continue
		}
		ctx.WaitForSingleEvent(signal, -1)
	}
	return nil
}

// ignoredSince returns the events that an entity has read and ignored in a commit.
func (in *instance) ignoredSince(before *instance) (ignored []string) {
	var p program
	_ = json.Unmarshal([]byte(in.start.GetInput().GetValue()), &p)
	endsActivity := func(e *protos.HistoryEvent) bool { return e.GetTaskCompleted() != nil || e.GetTaskFailed() != nil }
	if !p.Ignores || !slices.ContainsFunc(in.addedTo(before), endsActivity) {
		return nil
	}
	for _, e := range in.history[:slices.IndexFunc(in.history, endsActivity)] {
		if raised := e.GetEventRaised(); raised != nil {
			ignored = append(ignored, strings.Trim(raised.GetInput().GetValue(), `"`))
		}
	}
	return ignored[len(consumedIn(in.history)):]
}

// consumedIn returns the events that an entity has passed to its activity in some events of its history.
func consumedIn(history []*protos.HistoryEvent) (consumed []string) {
	for _, e := range history {
		var input activityInput
		if json.Unmarshal([]byte(e.GetTaskScheduled().GetInput().GetValue()), &input) == nil {
			consumed = append(consumed, strings.Split(input.Instance, " ")[1:]...)
		}
	}
	return consumed
}

// entity sends events at the pace at which its instances end, through the API and a subscription.
func (s *story) entity() {
	if !s.inBurst && s.chance(50) {
		s.world.awaitFault()
	}
	p := s.adopt(program{Fails: s.chance(40)})
	p.Ignores = !p.Fails && s.chance(50) && !s.world.settings.has(unrecordedWaits) && !s.world.settings.has(dotnetWorker)
	s.changeTree(func(t *tree) { t.delivered = true })
	var clients sync.WaitGroup
	defer clients.Wait()
	backlog := 0
	if !s.inBurst && s.chance(20) {
		backlog = entityBacklog
	}
	for n := range backlog + s.repetitions(5) {
		other := *s
		other.dice = s.split()
		clients.Go(func() { other.sendToEntity(fmt.Sprint("e", n), p) })
		if n >= backlog {
			time.Sleep(s.between(0, 2*collectTime+4*s.world.settings.turnTime))
		}
	}
}

func (s *story) sendToEntity(event string, input program) {
	w, id := s.world, s.id+entitySuffix
	var kept func() bool
	refused := false
	sent := time.Now()
	if s.chance(50) {
		p := s.publishAfter(0, s.app, entityTopic, map[string]any{"id": id, "input": event, "program": input}, nil)
		kept = func() bool { return p.kept(theStore) }
	} else {
		tries := s.raiseAtEntity(id, event, input)
		refused = !slices.ContainsFunc(tries, func(o outcome) bool { return !o.refused() })
		// A repetition is acknowledged for the commit of the first try.
		kept = func() bool {
			return slices.ContainsFunc(tries, outcome.acknowledged) && !w.mayHaveForgotten(theStore, tries[0].sent, tries[len(tries)-1].responded)
		}
	}
	s.expect(notConsumed, func() string {
		in := w.ledger.get(id)
		if in == nil {
			return unless(!kept(), "%s for %s, which has not started", event, id)
		}
		times := len(slices.DeleteFunc(slices.Clone(in.consumed), func(other string) bool { return other != event }))
		switch {
		case times > 1 && !w.mayRepeat(in, sent):
			w.violate(consumedTwice, "%s has consumed %v", in, in.consumed)
		case times > 0 && refused:
			w.violate(refusedButDone, "%s has consumed %s", in, event)
		}
		return unless(times > 0 || !kept(), "%s for %s, which has consumed %v", event, in, in.consumed)
	})
}

// mayRepeat reports whether a fault may have delivered an event from some time again after a purge of its instance, which
// ends deduplication. The fault must have kept a copy from between the two.
func (w *world) mayRepeat(in *instance, sent time.Time) bool {
	copying := w.spansOf(func(o outage) bool { return o.repeats || o.holdsMessages })
	return slices.ContainsFunc(in.purges, func(purged time.Time) bool {
		return purged.After(sent) && slices.ContainsFunc(copying, span{sent, purged}.overlaps)
	})
}

// raiseAtEntity repeats its request after an unknown outcome, and sometimes as if the response were lost.
func (s *story) raiseAtEntity(id, event string, input program) (tries []outcome) {
	query := url.Values{"input": {toJSON(input)}, "eventID": {event}}
	for len(tries) < 3 {
		o := s.try(http.MethodPost, "/v1.0/workflows/dapr/"+id+"/raiseEvent/"+signal+"/orStart/"+workflowOf(id)+"?"+query.Encode(), toJSON(event))
		s.expectStatus(o, http.StatusAccepted)
		tries = append(tries, o)
		if o.refused() || o.acknowledged() && s.chance(60) {
			break
		}
		time.Sleep(s.between(0, 4*collectTime))
	}
	return tries
}
