package workflows

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestABusyOwnerRefusesStartsThroughAnotherReplica(t *testing.T) {
	tier.Second(t, "waits for a slow store")
	t.Parallel()
	var g rig.Given
	var slow atomic.Bool
	limitedStore(t, &g, 100, func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if slow.Load() {
			time.Sleep(4 * time.Second)
		}
		return handle(ctx, req)
	})
	// On a busy machine, a call of 4 seconds would exceed the default timeout.
	g.Resources += `---
{apiVersion: dapr.io/v1alpha1, kind: Resiliency, metadata: {name: r}, spec: {policies: {timeouts: {t: 1m}}, targets: {components: {store: {outbound: {timeout: t}}}}}}
`
	m := rig.NewMachine(t)
	startApp(m, "shop", g).work(code{workflows: map[string]task.Workflow{"empty": func(*task.WorkflowContext) (any, error) { return nil, nil }}})
	other := startApp(m, "shop", g)
	require.Equal(t, "COMPLETED", other.result(other.run("empty")))

	slow.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	other.Client.Timeout = 0
	var ids atomic.Int64
	var clients sync.WaitGroup
	for range 1500 { // more than the store starts in a minute
		clients.Go(func() {
			for slow.Load() {
				id := fmt.Sprint(ids.Add(1))
				url := fmt.Sprintf("http://127.0.0.1:%d/v1.0/workflows/dapr/empty/start?instanceID=%s", other.HTTPPort, id)
				req, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, http.NoBody)
				res, err := other.Client.Do(req)
				if !assert.NoError(t, err) {
					return
				}
				_ = res.Body.Close()
				if res.StatusCode == http.StatusAccepted {
					continue
				}
				slow.Store(false)
				assert.Equal(t, http.StatusTooManyRequests, res.StatusCode)
				assert.NotEmpty(t, res.Header.Get("Retry-After"))
				found, err := other.hub.GetInstance(ctx, &protos.GetInstanceRequest{InstanceId: id})
				assert.NoError(t, err)
				assert.False(t, found.GetExists())
			}
		})
	}
	clients.Wait()
}
