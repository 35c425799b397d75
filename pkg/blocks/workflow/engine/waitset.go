package engine

import (
	"iter"
	"time"
	"unique"

	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// waitReason says why the next turn of an instance does not begin.
type waitReason uint8

const (
	forNothing waitReason = iota
	forBackoff            // The last turn has failed.
	forWorker             // The last turn has found no worker.
	forCode               // If the instance is stalled, the same workers would stall it again.
	forPermit             // The turn is deferred.
	hasPermit             // The deferred turn may begin.
)

// wait says why an instance waits. It outlasts eviction in the waitSet, and is then all that the instance costs.
type wait struct {
	// workers is Workers.Changes at the last turn. until is when forBackoff or forCode ends by itself, or zero.
	workers uint64
	until   time.Time
	// permit reserves memory for the current turn or, with forPermit and hasPermit, for the next one. It may be nil.
	permit *budget.Permit
	reason waitReason

	// The remaining fields are current only in the waitSet.

	// activities says that results are missing, or that the record could not be used. A resync checks both.
	activities bool
	// unpublished says that neither the broker nor the scheduler has taken a lifecycle event yet.
	unpublished bool
	revision    uint32
	// published is the ID of the last lifecycle event that has left. The record learns of that only with its next commit.
	published string
	// stall is zero unless the instance is stalled and not suspended.
	stall unique.Handle[stallLabels]
}

func (w wait) isStalled() bool { return w.stall != unique.Handle[stallLabels]{} }

// mayTryAgain reports whether a turn might succeed where the last one has stalled or found no worker.
func (w wait) mayTryAgain(workers uint64) bool {
	isDue := w.reason == forCode && !w.until.IsZero() && !time.Now().Before(w.until)
	return isDue || (w.reason == forCode || w.reason == forWorker) && w.workers != workers
}

// waitSet has the wait of each protected instance, from when its goroutine last ended. An outage can leave very many
// stalled for days. Those share equal values, so that neither a resync nor the gauge visits them one by one. Engine.mu protects it.
type waitSet struct {
	single map[string]wait
	shared map[string]unique.Handle[wait]
	counts map[unique.Handle[wait]]int
}

func (s *waitSet) get(id string) (w wait, ok bool) {
	if h, isShared := s.shared[id]; isShared {
		return h.Value(), true
	}
	w, ok = s.single[id]
	return w, ok
}

// share adds a stalled instance whose wait has nothing of its own.
func (s *waitSet) share(id string, w wait) {
	s.remove(id)
	if s.shared == nil {
		s.shared, s.counts = make(map[string]unique.Handle[wait]), make(map[unique.Handle[wait]]int)
	}
	s.shared[id] = unique.Make(w)
	s.counts[s.shared[id]]++
}

func (s *waitSet) put(id string, w wait) {
	s.remove(id)
	s.single[id] = w
}

func (s *waitSet) remove(id string) {
	h, isShared := s.shared[id]
	if !isShared {
		delete(s.single, id)
		return
	}
	delete(s.shared, id)
	s.counts[h]--
	if s.counts[h] == 0 {
		delete(s.counts, h)
	}
	if len(s.shared) == 0 {
		s.shared, s.counts = nil, nil // A map never shrinks.
	}
}

// all yields the waits by their IDs, but the shared ones only if one of them is wanted.
func (s *waitSet) all(wanted func(wait) bool) iter.Seq2[string, wait] {
	var shared map[string]unique.Handle[wait]
	for h := range s.counts {
		if wanted(h.Value()) {
			shared = s.shared
		}
	}
	return func(yield func(string, wait) bool) {
		for id, w := range s.single {
			if !yield(id, w) {
				return
			}
		}
		for id, h := range shared {
			if !yield(id, h.Value()) {
				return
			}
		}
	}
}

func anyWait(wait) bool { return true }
