package engine_test

import (
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

func leaveNote(c *dotnet.Context) error {
	c.CallActivity("note", `"note"`)
	return nil
}

func TestTheUserDropsTheQueuedActivitiesOfACompletedInstance(t *testing.T) {
	terminate := func(env *environment) {
		require.NoError(env.t, env.engine().Terminate(env.t.Context(), &protos.TerminateRequest{InstanceId: "i"}))
		assert.Equal(env.t, "COMPLETED", env.status("i", 0))
	}
	for name, drop := range map[string]func(*environment){
		"terminate": terminate,
		"terminate and restart": func(env *environment) {
			terminate(env)
			env.restart()
		},
		"purge": func(env *environment) {
			_, err := env.engine().Purge(env.t.Context(), "i", engine.PurgeOptions{})
			require.NoError(env.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCode(t, leaveNote, func(t *testing.T, env *environment) {
				env.noSlot.Store(true)
				require.NoError(t, env.create("w", "i"))
				require.Equal(t, "COMPLETED", env.status("i", time.Minute))
				drop(env)
				time.Sleep(time.Minute)
				env.noSlot.Store(false)
				time.Sleep(time.Hour)
				assert.Empty(t, env.runsByInput())
				assert.Empty(t, env.reminders())
			})
		})
	}
}

func TestTheLogNamesTheActivitiesThatAreLostAfterRetention(t *testing.T) {
	withCode(t, leaveNote, func(t *testing.T, env *environment) {
		env.retention = func(protos.OrchestrationStatus) (time.Duration, bool) { return time.Minute, true }
		env.noSlot.Store(true)
		require.NoError(t, env.create("w", "i"))
		time.Sleep(time.Hour)
		require.NotContains(t, env.log.String(), "queued activities")
		env.current.Load().runner.Close()
		assert.Regexp(t, "WARN.*queued activities are lost.* instance=i activity=note", env.log.String())
	})
}

func TestTheLogNamesAnUnawaitedActivityThatGetsNoFurtherAttempt(t *testing.T) {
	for name, lasts := range map[string]time.Duration{"in a pause": time.Minute, "before its first failure": 0} {
		withCode(t, func(c *dotnet.Context) error {
			c.CallActivity("charge", `"charge"`)
			if lasts > 0 {
				c.WhenAny(c.CreateTimer(lasts))
			}
			return nil
		}, func(t *testing.T, env *environment) {
			env.outage.begin(3, "fail")
			require.NoError(t, env.create("w", "i"))
			require.Equal(t, "COMPLETED", env.status("i", time.Hour))
			assert.Equal(t, 1, strings.Count(env.log.String(), "gets no further attempt"), name)
			assert.Contains(t, env.log.String(), "instance=i activity=charge", name)
		})
	}
}

func TestTheLogNamesTheActivitiesThatAreLostWithTheirSidecar(t *testing.T) {
	for name, stop := range map[string]func(*activity.Runner){
		"it stops":           (*activity.Runner).Close,
		"the instance moves": func(r *activity.Runner) { r.Moved(func(string) bool { return true }) },
	} {
		withCode(t, func(c *dotnet.Context) error {
			c.CallActivity("note", `"note"`)
			c.WhenAny(c.CreateTimer(time.Minute))
			c.ContinueAsNew(`"again"`)
			return nil
		}, func(t *testing.T, env *environment) {
			env.noSlot.Store(true)
			require.NoError(t, env.create("w", "i"))
			require.Equal(t, "COMPLETED", env.status("i", time.Hour))
			stop(env.current.Load().runner)
			assert.Regexp(t, "queued activities are lost.* instance=i activity=note", env.log.String(), name)
		})
	}
}
