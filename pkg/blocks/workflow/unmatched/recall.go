package unmatched

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// This file finds the unconsumed events whose turns an earlier sidecar or another replica has run.

// SetRunning replaces the instances that Recall reads. It reads each once while that stays among them.
func (w *Watcher) SetRunning(ids []string) {
	recalled := make(map[string]bool)
	w.unread = nil
	for _, id := range ids {
		if w.recalled[id] {
			recalled[id] = true
		} else {
			w.unread = append(w.unread, id)
		}
	}
	w.recalled = recalled
}

// Recall reads the instances of SetRunning until ctx ends or the store fails, and takes from their histories what their
// turns have shown. Its next call goes on with the others. Calls of Recall and SetRunning must not overlap.
func (w *Watcher) Recall(ctx context.Context) {
	for len(w.unread) > 0 && ctx.Err() == nil {
		id := w.unread[0]
		instance, err := w.load(ctx, id)
		if ctx.Err() != nil {
			return
		}
		w.unread = w.unread[1:]
		if err != nil && !errors.Is(err, record.ErrNotFound) {
			return // The next SetRunning queues it again.
		}
		w.recalled[id] = true
		if err == nil {
			w.recall(id, instance)
		}
	}
}

func (w *Watcher) recall(id string, instance *record.Instance) {
	unconsumed := workflowhistory.UnconsumedEvents(instance.History)
	recordsWaits := false
	for _, e := range instance.History {
		if wait := e.GetTimerCreated().GetExternalEvent(); wait != nil {
			w.taken.Add(strings.ToLower(wait.GetName()), true)
			recordsWaits = true
		}
		if raised := e.GetEventRaised(); raised != nil && !hasName(unconsumed, raised) {
			w.taken.Add(strings.ToLower(raised.GetName()), true)
		}
	}
	// A cart that counts its items in its custom status consumes them, but no history shows when that status has changed.
	mayHaveReacted := instance.CustomStatus != nil && !recordsWaits
	if len(unconsumed) == 0 || mayHaveReacted {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.suspects[id] == nil && len(w.suspects) < maxSuspects {
		w.suspects[id] = &suspect{due: unconsumed[0].Event.GetTimestamp().AsTime().Add(symptom.Patience)}
	}
}

func hasName(all []workflowhistory.Unconsumed, raised *protos.EventRaisedEvent) bool {
	return slices.ContainsFunc(all, func(u workflowhistory.Unconsumed) bool {
		return strings.EqualFold(u.Event.GetEventRaised().GetName(), raised.GetName())
	})
}
