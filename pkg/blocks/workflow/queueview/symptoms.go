package queueview

import (
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/runqueue"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

const (
	// maxQueues limits the queues that one report examines.
	maxQueues = 200
	// reportTimeout leaves some of a report's time to the other sources of symptoms.
	reportTimeout = 2 * time.Second
)

// Symptoms returns one symptom for each queue of this sidecar in which instances wait for the slot of a stalled, suspended
// or terminated one. A store that fails has a symptom of its own, so its errors are ignored here.
func (v View) Symptoms(ctx context.Context) []symptom.Symptom {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	names, _ := v.Queues.Contended(ctx, maxQueues)
	found := make([]symptom.Symptom, len(names))
	inParallel(ctx, len(names), func(i int) {
		if v.Queues.Owns(names[i]) {
			found[i] = v.symptomOf(ctx, names[i])
		}
	})
	return slices.DeleteFunc(found, func(s symptom.Symptom) bool { return s.Count == 0 })
}

// symptomOf returns the zero value for a healthy queue.
func (v View) symptomOf(ctx context.Context, name runqueue.Name) symptom.Symptom {
	status, err := v.Queues.Describe(ctx, name, maxHolders)
	if err != nil {
		return symptom.Symptom{}
	}
	subject := symptom.Subject{Kind: symptom.HeldUp, Name: name.Of, Reason: "workflow"}
	if name.Gate == record.OrderingGate {
		subject.Reason = "ordering key"
	}
	for _, h := range v.holders(ctx, status.Holders) {
		if !h.standsStill() {
			break
		}
		waiting := status.Waiting
		// While the workflow has free slots, a holder is only in the way of its own key.
		if !full(status.Running, v.Queues.Limits(name).Total) {
			place, _ := v.Queues.Place(ctx, name, h.ID, h.Ticket)
			waiting = place.Waiting
		}
		if waiting > 0 {
			return symptom.Symptom{Subject: subject, Error: h.remedy() + " --app-id " + v.AppID, Count: waiting, Since: h.updated, Instance: h.ID}
		}
	}
	return symptom.Symptom{}
}
