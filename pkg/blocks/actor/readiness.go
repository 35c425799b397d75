package actor

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// outagePatience is how long the sidecar is without placement before that is a symptom. It covers an election.
const outagePatience = 5 * time.Second

// whyUnready returns why the sidecar is not ready as a host of actors, or "". The caller holds mu.
//
// An outage of placement concerns all replicas, so failing their readiness probes would stop the app's other work too.
// Only a sidecar that has never been ready waits for placement, so that a rollout keeps the old replicas.
func (b *Block) whyUnready() string {
	if parts := b.placement.CutOffFrom(); parts != "" {
		return "this sidecar leaves its actors and workflows to other replicas, because it is cut off from " + parts
	}
	if b.starting {
		return "the app has not named its actor types yet"
	}
	if len(b.hosted) == 0 || b.placement.Ready() {
		return ""
	}
	if _, outage := b.placement.Outage(); outage != nil && b.wasReady {
		return ""
	}
	if err := b.placement.Serving(); err != nil {
		return err.Error()
	}
	return "placement has not confirmed the app's actor types yet"
}

// placementOutage returns the symptom of an outage, which the health check does not show.
func (b *Block) placementOutage(context.Context) []symptom.Symptom {
	since, err := b.placement.Outage()
	if err == nil || time.Since(since) < outagePatience {
		return nil
	}
	return []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.NoPlacement}, Error: err.Error(), Since: since}}
}
