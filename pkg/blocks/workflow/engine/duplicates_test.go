package engine_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const duplicateWindow = 10 * time.Minute

// charging has workflows that run the activity "a" once, and then end in different ways.
var charging = map[string]task.Workflow{
	"order":  following("a")["w"],
	"refund": following("a")["w"],
	"waits":  following("a wait")["w"],
	"fails": func(c *task.WorkflowContext) (any, error) {
		return nil, errors.Join(c.CallActivity("a", task.WithActivityInput("a")).Await(nil), errors.New("no stock"))
	},
	"pages": func(c *task.WorkflowContext) (any, error) {
		var page int
		if err := c.GetInput(&page); err != nil || page == 3 {
			return following("a")["w"](c)
		}
		c.ContinueAsNew(page + 1)
		return nil, c.CreateTimer(time.Second).Await(nil)
	},
	"parent": func(c *task.WorkflowContext) (any, error) {
		run := func() error {
			return c.CallChildWorkflow("order", task.WithChildWorkflowInstanceID("child")).Await(nil)
		}
		return nil, errors.Join(run(), run())
	},
}

// startAndSettle starts the instance "i", and gives it the time to end.
func (env *environment) startAndSettle(name, input string) error {
	defer synctest.Sleep(time.Minute)
	return env.engine().Create(env.t.Context(), &protos.CreateInstanceRequest{Name: name, InstanceId: "i", Input: text(input)})
}

func TestARepeatedStartIsADuplicate(t *testing.T) {
	const trace, nextTrace = `{"t":"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}`, `{"t":"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}`
	for name, c := range map[string]struct{ workflow, input, repeated string }{
		"the same bytes":        {"order", `{"a":1}`, `{"a":1}`},
		"another serializer":    {"order", `{"a":1,"b":"é"}`, `{"b": "\u00e9", "a": 1}`},
		"no input":              {"order", ``, `null`},
		"another trace":         {"order", trace, nextTrace},
		"after continue-as-new": {"pages", `1`, `1`},
	} {
		t.Run(name, func(t *testing.T) {
			withSDK(t, goSDK, charging, func(t *testing.T, env *environment) {
				require.NoError(t, env.startAndSettle(c.workflow, c.input))
				first := env.get("i")
				env.restart()
				time.Sleep(8 * time.Minute)
				err := env.startAndSettle(c.workflow, c.repeated)
				assert.Equal(t, codes.AlreadyExists, status.Code(err))
				assert.ErrorContains(t, err, "this start is a duplicate")
				assert.Equal(t, first.String(), env.get("i").String())
				assert.Equal(t, 1, env.ran[`"a"`])
			})
		})
	}
}

func TestAnIDCanBeUsedAgainOnPurpose(t *testing.T) {
	terminate := func(env *environment) {
		require.NoError(env.t, env.engine().Terminate(env.t.Context(), &protos.TerminateRequest{InstanceId: "i"}))
	}
	purge := func(env *environment) {
		_, err := env.engine().PurgeInstance(env.t.Context(), &protos.PurgeInstancesRequest{Request: &protos.PurgeInstancesRequest_InstanceId{InstanceId: "i"}})
		require.NoError(env.t, err)
	}
	nothing := func(*environment) {}
	for name, c := range map[string]struct {
		first, second, input string
		between              func(*environment)
	}{
		"another input":                   {"order", "order", "2", nothing},
		"the input of the last execution": {"pages", "pages", "3", nothing},
		"another workflow":                {"order", "refund", "1", nothing},
		"after a failure":                 {"fails", "fails", "1", nothing},
		"after a termination":             {"waits", "waits", "1", terminate},
		"after a purge":                   {"order", "order", "1", purge},
		"after ten minutes":               {"order", "order", "1", func(*environment) { time.Sleep(duplicateWindow) }},
	} {
		t.Run(name, func(t *testing.T) {
			withSDK(t, goSDK, charging, func(t *testing.T, env *environment) {
				require.NoError(t, env.startAndSettle(c.first, "1"))
				c.between(env)
				require.NoError(t, env.startAndSettle(c.second, c.input))
				assert.Equal(t, 2, env.ran[`"a"`])
			})
		})
	}
}

func TestAParentMayRunAChildWithOneIDTwice(t *testing.T) {
	withSDK(t, goSDK, charging, func(t *testing.T, env *environment) {
		require.NoError(t, env.startAndSettle("parent", ""))
		assert.Equal(t, "COMPLETED", env.status("i", 0))
		assert.Equal(t, 2, env.ran[`"a"`])
	})
}

func TestEqualEventsEachStartTheirInstance(t *testing.T) {
	withSDK(t, goSDK, following("wait a"), func(t *testing.T, env *environment) {
		for _, key := range []string{"first", "second"} {
			event := &protos.RaiseEventRequest{InstanceId: "i", Name: "go", Input: text(`"1"`)}
			require.NoError(t, env.engine().RaiseOrStart(t.Context(), event, &protos.CreateInstanceRequest{Name: "w"}, key))
			require.Equal(t, "COMPLETED", env.status("i", time.Minute))
		}
		assert.Equal(t, 2, env.ran[`"a"`])
	})
}
