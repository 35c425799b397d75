package workflow

import (
	"context"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

const (
	// maxRecalled is how many of the newest running instances are searched for the unconsumed events of earlier sidecars.
	maxRecalled = 1000
	// listRunningEvery is the least time between two lists of them. In between, this sidecar may get instances of a replica.
	listRunningEvery = time.Minute
)

// unconsumedEvents returns the events that instances have left unconsumed, also before this sidecar has started.
func (b *Block) unconsumedEvents(ctx context.Context) []symptom.Symptom {
	if b.pool.Count() > 0 { // A sidecar without a worker owns no instance, and may have no store.
		b.recallInstances(ctx)
	}
	return b.unmatched.Events(ctx)
}

// recallInstances reads some of the running instances that this sidecar owns, and has not read yet.
func (b *Block) recallInstances(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	hosted, _ := b.o.Actors.Placement().HostedTypes()
	knowsOwners := slices.Contains(hosted, b.typeWithWorker())
	if knowsOwners && b.listRunning.Allow() {
		running := []protos.OrchestrationStatus{protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING}
		page, err := b.records.List(ctx, record.Query{Statuses: running, Limit: maxRecalled})
		if err != nil {
			return // The store has a symptom of its own.
		}
		var owned []string
		for _, in := range page.Instances {
			if b.engine.Owns(in.ID) {
				owned = append(owned, in.ID)
			}
		}
		b.unmatched.SetRunning(owned)
	}
	b.unmatched.Recall(ctx)
}
