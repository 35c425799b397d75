package dashboard

import (
	"context"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// maxCachedCalls is the number of activities at which a callCache starts anew.
const maxCachedCalls = 100

// callCache remembers the failed calls of activities, because each costs a trace and a log. Its zero value works.
type callCache struct {
	mu    sync.Mutex
	known map[callKey]*shared[*attention.FailedCall]
}

type callKey struct {
	namespace, traceID string
	workflows.FailedActivity
}

// latest returns the last result of attention.FindFailedCall, or nil. It never waits: a later refresh of the page has the call.
func (c *callCache) latest(ctx context.Context, r *request, e workflowapi.Explanation) *attention.FailedCall {
	activity, found := workflows.FailedActivityOf(e)
	if !found {
		return nil
	}
	call, _ := c.of(callKey{r.Source.Namespace, e.TraceID, activity}).latest(ctx, surveyEvery, func(ctx context.Context) *attention.FailedCall {
		return attention.FindFailedCall(ctx, r.Source, e)
	})
	return call
}

func (c *callCache) of(key callKey) *shared[*attention.FailedCall] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil || len(c.known) > maxCachedCalls {
		c.known = make(map[callKey]*shared[*attention.FailedCall])
	}
	if c.known[key] == nil {
		c.known[key] = new(shared[*attention.FailedCall])
	}
	return c.known[key]
}
