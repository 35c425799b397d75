package workers

import (
	"fmt"
	"time"
)

// A worker does not announce its gRPC receive limit. A work item above that limit breaks the worker's stream, which
// interrupts all its other items too. So the Pool infers the limit from broken streams, and stops sending large items.
const (
	// usualReceiveLimit is gRPC's default, in bytes. The SDKs for Java and for Python before 1.19 keep it.
	usualReceiveLimit = 4 << 20
	// After maxBreaks streams in a row have ended soon after an item above usualReceiveLimit, such items are refused.
	maxBreaks = 2
	// probeAfter is the time after the last broken stream at which a large item is tried again, in case the user has
	// raised the limit. Only a worker without other items gets that item.
	probeAfter = 10 * time.Minute
)

// receiveError is a TooLargeError for the limit of the workers.
type receiveError struct{ *TooLargeError }

func (e receiveError) Unwrap() error { return e.TooLargeError }

func (e receiveError) Error() string {
	return fmt.Sprintf("%s has a payload of %d bytes, and workers lose their stream at more than %d; "+
		"raise the size of the largest message that the worker's gRPC channel receives, or pass large data by reference", e.What, e.Size, e.Limit)
}

// checkReceivable returns an error if an assigned item would break its worker's stream. The caller holds mu.
func (p *Pool) checkReceivable(it *item) error {
	w := it.worker
	if it.size <= usualReceiveLimit || w.receivesMore || p.breaks < maxBreaks || len(w.items) == 1 && p.o.Clock.Since(p.lastBreak) >= probeAfter {
		return nil
	}
	what := "the activity"
	if it.turn {
		what = "the history of the workflow"
	}
	return receiveError{&TooLargeError{What: what, Size: it.size, Limit: usualReceiveLimit}}
}

// noteReceived is called when a worker responds to an item. A response to a large item proves that the worker's limit
// is above usualReceiveLimit, so large items are allowed again. The caller holds mu.
func (p *Pool) noteReceived(it *item) {
	if it.size > usualReceiveLimit {
		it.worker.receivesMore, p.breaks = true, 0
	}
}

// noteBreak is called when a worker's stream ends, and counts that toward maxBreaks if a recently sent large item may
// be the cause. The caller holds mu.
func (p *Pool) noteBreak(w *worker) {
	for it := range w.items {
		if it.size > usualReceiveLimit && !w.receivesMore && p.o.Clock.Since(it.since) < stuckAfter {
			p.breaks, p.lastBreak = p.breaks+1, p.o.Clock.Now()
			return
		}
	}
}
