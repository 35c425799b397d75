package engine_test

import (
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/engine"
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

func TestRetentionWaitsForQueuedActivities(t *testing.T) {
	withCode(t, leaveNote, func(t *testing.T, env *environment) {
		env.retention = func(protos.OrchestrationStatus) (time.Duration, bool) { return time.Minute, true }
		env.noSlot.Store(true)
		require.NoError(t, env.create("w", "i"))
		time.Sleep(time.Hour)
		env.restart()
		time.Sleep(time.Hour)
		env.noSlot.Store(false)
		time.Sleep(3 * time.Hour)
		assert.Equal(t, 1, env.runsOf("note"))
		_, err := env.engine().Get(t.Context(), "i")
		assert.Error(t, err, "it is purged afterwards")
	})
}
