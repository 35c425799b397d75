package engine_test

import (
	"context"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// purgeBeforeWait purges an instance between the commit of a request and that request's wait for a turn.
func purgeBeforeWait(env *environment) {
	env.beforeCall = func(c host.Call) {
		if c.Request != nil && c.Request.Path == "WaitForStatus" {
			_, err := env.engine().Purge(env.t.Context(), c.ID, engine.PurgeOptions{Force: true})
			assert.NoError(env.t, err)
		}
	}
}

func TestASuspensionDoesNotWaitForAPurgedInstance(t *testing.T) {
	withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
		purgeBeforeWait(env)
		require.NoError(t, env.raiseOrStart("window", 1))
		began := time.Now()
		assert.Equal(t, codes.NotFound, status.Code(env.suspend("a")))
		assert.Zero(t, time.Since(began))
	})
}

func TestAStartDoesNotWaitForAPurgedInstance(t *testing.T) {
	withSDK(t, goSDK, starting, func(t *testing.T, env *environment) {
		purgeBeforeWait(env)
		// With a slow worker, the start is committed before its first turn.
		env.respond = func(ctx context.Context, _ *protos.WorkflowResponse) error {
			backoff.Sleep(ctx, time.Minute)
			return ctx.Err()
		}
		began := time.Now()
		require.NoError(t, env.create("window", "a"))
		assert.Less(t, time.Since(began), 5*time.Second)
		assert.False(t, env.exists("a"))
	})
}
