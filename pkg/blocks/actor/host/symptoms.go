package host

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

const (
	// suspicionPatience is how long a call waits in a suspected cycle before that is a symptom.
	suspicionPatience = 5 * time.Second
	// turnPatience is how long a turn runs before the calls that wait for it are a symptom. No chain shows a deadlock
	// through an event, a workflow, or an app that forwards no headers.
	turnPatience = time.Minute
)

// Symptoms returns one symptom for each type whose calls wait for a turn that does not end. The symptom describes the
// actor that has been blocked longest.
func (h *Host) Symptoms(context.Context) []symptom.Symptom {
	h.mu.Lock()
	defer h.mu.Unlock()
	byType := make(map[*actorType]symptom.Symptom)
	for _, t := range h.turns {
		m := t.in
		if t != m.running[0] {
			continue
		}
		since, reason := h.blocked(m)
		if reason == "" {
			continue
		}
		s, exists := byType[m.of]
		if !exists || since.Before(s.Since) {
			s = symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Mailbox, Name: m.of.name}, Error: reason, Since: since, Count: s.Count}
		}
		s.Count += len(m.waiting)
		byType[m.of] = s
	}
	return slices.Collect(maps.Values(byType))
}

// blocked returns why the calls in a mailbox with a running turn stand still, or "", and since when they wait.
func (h *Host) blocked(m *mailbox) (since time.Time, reason string) {
	if t, c := h.suspect(m); c != nil && time.Since(t.since) >= suspicionPatience {
		return t.since, c.suspicion()
	}
	running := time.Since(m.running[0].since)
	if len(m.waiting) == 0 || running < turnPatience {
		return time.Time{}, ""
	}
	return m.waiting[0].since, fmt.Sprintf("a turn of %s has been running for %s: check whether it waits for work that calls this actor, or give the type a timeout",
		m.actor(), running.Round(time.Second))
}
