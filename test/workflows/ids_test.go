package workflows

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// nested has the workflow "nest", which has a timer, an activity, and a child until its input is 0. The children have
// the ids that the SDK derives.
func nested() code {
	return code{
		activities: map[string]task.Activity{"greet": func(task.ActivityContext) (any, error) { return "hello", nil }},
		workflows: map[string]task.Workflow{
			"nest": func(ctx *task.WorkflowContext) (any, error) {
				var depth int
				err := errors.Join(ctx.GetInput(&depth), ctx.CreateTimer(time.Millisecond).Await(nil), ctx.CallActivity("greet").Await(nil))
				if err == nil && depth > 0 {
					err = ctx.CallChildWorkflow("nest", task.WithChildWorkflowInput(depth-1)).Await(nil)
				}
				return "done", err
			},
			"adopt": func(ctx *task.WorkflowContext) (any, error) {
				var size int
				if err := ctx.GetInput(&size); err != nil {
					return nil, err
				}
				return "done", ctx.CallChildWorkflow("nest", task.WithChildWorkflowInput(0), task.WithChildWorkflowInstanceID(strings.Repeat("c", size))).Await(nil)
			},
		},
	}
}

func TestAnAcceptedIDWorksForTheWholeLifeOfItsInstance(t *testing.T) {
	tier.Second(t, "it runs many instances on two stores")
	t.Parallel()
	ids := []string{
		strings.Repeat("x", 500), strings.Repeat("x", 1024), strings.Repeat("ü", 512), strings.Repeat("x|", 512),
		"|a", "b|", " c ", "d::1::2", "e:", "%2F%", "{f}", "g}", "*[h", "i'\"", "😀", "...", "metadata", "index-", "j\u2028",
	}
	for name, store := range map[string]func(*testing.T) string{
		"SQLite": func(*testing.T) string { return "" },
		"Redis": func(t *testing.T) string {
			t.Helper()
			return rig.ActorStore("redis", "redisHost", servers.Redis(t))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, given := rig.NewMachine(t), rig.Given{Resources: store(t)}
			a := startApp(m, "shop", given)
			a.work(nested())
			startApp(m, "shop", given).work(nested())
			for _, id := range ids {
				a.run("nest", api.WithInstanceID(api.InstanceID(id)), api.WithInput(2), api.WithStartTime(time.Now().Add(100*time.Millisecond)))
			}
			for _, id := range ids {
				require.Equal(t, `COMPLETED "done"`, a.result(api.InstanceID(id)), "%.50q", id)
			}
			listed := a.listedIDs()
			require.Subset(t, listed, ids)
			require.Len(t, listed, 3*len(ids))
			for _, id := range ids {
				require.NoError(t, a.client.PurgeWorkflowState(a.ctx(), api.InstanceID(id), api.WithRecursivePurge(true)), "%.50q", id)
			}
			require.Empty(t, a.listedIDs())

			for id, want := range map[string]string{strings.Repeat("x", 1025): "use at most 1024", "a/b": `contains '/'`, "a||b": `contains "||"`} {
				_, err := a.hub.StartInstance(a.ctx(), &protos.CreateInstanceRequest{Name: "nest", InstanceId: id})
				require.Equal(t, codes.InvalidArgument, status.Code(err))
				require.ErrorContains(t, err, want)
			}
			require.Equal(t, `COMPLETED "done"`, a.result(a.run("adopt", api.WithInput(2048))))
			require.Regexp(t, "^FAILED .*use at most 2048", a.result(a.run("adopt", api.WithInput(2049))))
		})
	}
}

func (a *app) listedIDs() (ids []string) {
	a.T.Helper()
	response := a.Call(http.MethodGet, "/v1.0-alpha1/workflow-instances", "")
	require.Equal(a.T, http.StatusOK, response.Status, response.Body)
	var page struct {
		Instances []struct{ InstanceID string }
	}
	require.NoError(a.T, json.Unmarshal([]byte(response.Body), &page))
	for _, instance := range page.Instances {
		ids = append(ids, instance.InstanceID)
	}
	return ids
}
