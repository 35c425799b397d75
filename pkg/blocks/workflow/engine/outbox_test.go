package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestSendingLastsUntilACallHasArrived(t *testing.T) {
	withSDK(t, goSDK, simple, func(t *testing.T, env *environment) {
		sending := env.engine().Sending
		env.intercept = func(ctx context.Context, c host.Call, deliver func(context.Context) (*app.Response, error)) (*app.Response, error) {
			if c.ID == "kid" {
				time.Sleep(2 * time.Second)
			}
			return deliver(ctx)
		}
		assert.False(t, sending())
		require.NoError(t, env.create("parent", "p"))
		time.Sleep(time.Second)
		assert.True(t, sending(), "the start of the child is on its way")
		time.Sleep(5 * time.Second)
		synctest.Wait()
		assert.False(t, sending(), "both instances only wait")
	})
}
