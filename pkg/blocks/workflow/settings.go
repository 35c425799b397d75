package workflow

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/timeouts"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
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
	var err error
	if s.Extensions, err = extensionsIn(b.applied.Load()); err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, s)
}

// extensionsIn leaves out Subscriptions, because the metadata API has them together with the app's own.
func extensionsIn(set *resource.Settings) (string, error) {
	if set == nil {
		return "", nil
	}
	config := *set.Configuration
	config.Kind = resource.KindConfiguration // its file needs no kind
	all := []resource.Resource{&config}
	for _, r := range set.Resources {
		if kind := r.Head().Kind; kind == resource.KindComponent || kind == resource.KindMCPServer {
			all = append(all, r)
		}
	}
	var lines []string
	for _, r := range all {
		text, err := json.Marshal(r)
		if err != nil {
			return "", err
		}
		var object map[string]any
		if err := json.Unmarshal(text, &object); err != nil {
			return "", err
		}
		subject := strings.TrimSpace(r.Head().Kind + " " + r.Head().Name())
		for _, loss := range catalog.LackingInDapr(object) {
			lines = append(lines, subject+": "+loss)
		}
	}
	return strings.Join(lines, "\n"), nil
}
