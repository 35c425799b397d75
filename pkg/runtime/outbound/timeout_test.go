package outbound_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

func targetOf(typ, setting, value string, obeysContext bool) *outbound.Target {
	target := outbound.ToComponent(nil, resource.ResolvedComponent{Type: typ, Metadata: map[string]string{setting: value}}, obeysContext, nil)
	target.Declared = nil
	return target
}

// Settings of state.sqlite: timeout.
func TestTimeoutOfAComponent(t *testing.T) {
	for _, tt := range []struct {
		typ, setting, value string
		want                time.Duration
	}{
		{"bindings.http", "url", "", 0},
		{"conversation.echo", "model", "", 0},
		{"state.postgresql", "timeout", "1m", time.Minute},
		{"state.postgresql", "TIMEOUTINSECONDS", "2", 2 * time.Second},
		{"state.sqlite", "timeout", "2s", 2 * time.Second},
		{"state.sqlite3", "busyTimeout", "8s", 8 * time.Second},
		{"state.mongodb", "operationTimeout", "30s", 30 * time.Second},
		{"state.memcached", "timeout", "9000", 9 * time.Second},
		{"pubsub.azure.servicebus", "timeoutInSec", "60", time.Minute},
		{"state.mine", "timeout", "1m", time.Minute},
		{"lock.redis", "readTimeout", "20000", 20 * time.Second},
		{"lock.redis", "readTimeout", "1s", 5 * time.Second},
		{"lock.redis", "readTimeout", "-1", 5 * time.Second},
		{"pubsub.redis", "processingTimeout", "1m", 5 * time.Second},
		{"state.in-memory", "operationTimeout", "1m", 5 * time.Second},
		{"state.postgresql", "timeout", "soon", 5 * time.Second},
	} {
		require.Equal(t, tt.want, targetOf(tt.typ, tt.setting, tt.value, true).Timeout, "%v", tt)
	}
}

func TestDriverWithoutATimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, obeysContext := range []bool{true, false} {
			err := outbound.Do(t.Context(), targetOf("bindings.http", "url", "", obeysContext), 0, func(context.Context) error { panic("broken") })
			require.EqualError(t, err, "the component's driver failed: broken")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		leave := make(chan error)
		defer close(leave)
		err := outbound.Do(ctx, targetOf("bindings.smtp", "host", "", false), 0, func(context.Context) error { return <-leave })
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}
