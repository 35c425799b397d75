package apps

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// This file is what "dapr run" records of an app's starts and failed exits. Its terminal, "dapr doctor" and the
// dashboard use it to tell a start from an outage, and one crash from a crash loop.

const (
	// HistoryKey is the key of the History, as JSON, in the record of the app's sidecar.
	HistoryKey = "appHistory"

	// startTime is how long an app may take to become ready, after its start or the last sign of a build.
	startTime = symptom.Patience
	// longestStart limits the time that builds add. An app that never listens may be busy for other reasons.
	longestStart = 10 * time.Minute

	// loopFailures is the number of failures in a row that make a crash loop.
	loopFailures = 2
	// A failure counts until the app has run twice as long as it did before that failure, within these limits.
	shortestProbation, longestProbation = 30 * time.Second, 10 * time.Minute
)

// History describes one replica of an app, across the restarts of the app and of its sidecar. It is zero for an app that
// "dapr run" has not started.
type History struct {
	// Started is the time of the last start. It is zero after an exit.
	Started time.Time `json:"started,omitzero"`
	// Up means that the app has listened on its port since then, or has none.
	Up bool `json:"up,omitempty"`
	// Due is when the time for the current or the planned start is over.
	Due time.Time `json:"due,omitzero"`
	// Failures counts the failures in a row. LastFailure is a clause such as "it exited with code 1".
	Failures    int    `json:"failures,omitempty"`
	LastFailure string `json:"lastFailure,omitempty"`
	// Probation is how long a start must last until Failures no longer counts.
	Probation time.Duration `json:"probation,omitempty"`
}

// HistoryOf returns the history of a sidecar's app.
func HistoryOf(i instances.Instance) (h History) {
	if json.Unmarshal([]byte(i.Extended[HistoryKey]), &h) != nil {
		return History{}
	}
	return h
}

// JSON returns the value for HistoryKey.
func (h *History) JSON() string {
	text, _ := json.Marshal(h) // fails only for a year after 9999
	return string(text)
}

// Start notes that the app starts, or that its restart begins.
func (h *History) Start(now time.Time) {
	h.Started = now
	h.Up = false
	h.Due = now.Add(startTime)
}

// Build notes that an app that does not listen yet is still at work, as a compiler is.
func (h *History) Build(now time.Time) {
	h.Due = h.Started.Add(min(now.Sub(h.Started)+startTime, longestStart))
}

// Exit notes that the app has ended without a request. failure is "" after a success.
//
// An app that crashes 40 seconds after each start is in a crash loop from its second crash on, also while it runs. One
// that crashed three times at once, because its database was late, leaves the loop when it has run for 30 seconds.
func (h *History) Exit(now time.Time, failure string) {
	var ran time.Duration
	if !h.Started.IsZero() {
		ran = now.Sub(h.Started)
	}
	failures := h.failuresAt(now) + 1
	*h = History{}
	if failure != "" {
		*h = History{Failures: failures, LastFailure: failure, Probation: min(max(2*ran, shortestProbation), longestProbation)}
	}
}

// Plan notes when an app that has exited starts again.
func (h *History) Plan(start time.Time) { h.Due = start.Add(startTime) }

// Forgive drops the failures. The user has changed a file or requested a start, and may have fixed their cause.
func (h *History) Forgive() { *h = History{Started: h.Started, Up: h.Up, Due: h.Due} }

func (h *History) failuresAt(now time.Time) int {
	if !h.Started.IsZero() && now.Sub(h.Started) >= h.Probation {
		return 0
	}
	return h.Failures
}

// InTime reports whether the app may still be unready because it starts or restarts.
func (h *History) InTime(now time.Time) bool { return now.Before(h.Due) && !h.Loops(now) }

// IsStarting reports whether the app is not up yet, and still has time.
func (h *History) IsStarting(now time.Time) bool { return !h.Up && h.InTime(now) }

// Loops reports whether the app is in a crash loop.
func (h *History) Loops(now time.Time) bool { return h.failuresAt(now) >= loopFailures }

// DescribeLoop returns a sentence about a crash loop, without a full stop.
func (h *History) DescribeLoop() string {
	return fmt.Sprintf("It has failed %d times in a row. The last time, %s", h.Failures, h.LastFailure)
}
