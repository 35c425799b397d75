package workflow

import (
	"net/http"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/timeouts"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

func (b *Block) serveSettings(w http.ResponseWriter, _ *http.Request) error {
	c := &b.config.Load().Spec.Workflow
	s := workflowapi.Settings{
		ActivityTimeouts: timeouts.Any(c), ActivityRetries: len(c.ActivityRetries) > 0, OnFailure: len(c.OnFailure) > 0,
		LifecyclePubSub: c.LifecycleEvents.PubsubName, LifecycleTopic: c.LifecycleEvents.Topic,
	}
	for _, l := range c.WorkflowConcurrencyLimits {
		s.MaxRunning = s.MaxRunning || l.MaxRunning > 0 || l.PerKey.MaxRunning > 0
	}
	return httpapi.WriteJSON(w, http.StatusOK, s)
}
