package slots

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// A queue in which no task has got a slot for stuckAfter is reported as needing attention, even if the tasks that hold
// the slots are healthy. That includes the queue of one key, but not a wait for a rate, which ends at a known time.
const stuckAfter = time.Minute

// Queue is work that waits at this sidecar. In an owner's queue, Since is when that last moved.
type Queue struct {
	Group
	// Target is the app that is to run the work. Replica indexes that app's reports: the replica where the work waits.
	Target  string
	Replica int
	// Err is why no replica can be asked for a slot, or nil.
	Err error
}

// Symptom reports a queue of the app appID whose slots have not changed hands for a long time. It calls reportsOf, which
// returns the reports of an app's replicas, only if the queue is that old.
func (q Queue) Symptom(appID string, now time.Time, reportsOf func(appID string) []Report) (s symptom.Symptom, stuck bool) {
	if q.Count == 0 || now.Sub(q.Since) < stuckAfter {
		return s, false
	}
	cause := CauseOf(q.Group, reportsOf(q.Target), q.Replica)
	if cause.Limit.Period > 0 && q.Err == nil { // it moves at a known time
		return s, false
	}
	s = symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Queue, Name: q.Name, Reason: q.Kind()}, Count: q.Count, Since: q.Since}
	for _, g := range cause.Holders {
		if g.Last.After(s.Since) {
			s.Since = g.Last
		}
	}
	s.Error = "it waits for " + cause.String() + ": " + cause.Remedy()
	if q.Err != nil {
		s.Error = "no replica with a worker can be reached: " + q.Err.Error()
	}
	if q.Target != appID {
		s.Error = "in the app " + q.Target + ", " + s.Error
	}
	if q.AppID == "" {
		s.Instance = q.Instance
	}
	// At a replica, only the holders show when the last task got a slot, so all of them must be known.
	certain := q.Replica == AnyReplica || cause.full()
	return s, certain && now.Sub(s.Since) >= stuckAfter
}
