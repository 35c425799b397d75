package host_test

import (
	"context"
	"errors"
	"os"
	"regexp"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// TestTableOfPolicies tests the rows about actors of the table in docs/guide/resiliency.md.
func TestTableOfPolicies(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/guide/resiliency.md")
	require.NoError(t, err)
	rows := regexp.MustCompile(`(?m)^\| a (method|reminder or timer) of an .?actor.* \| (yes|no) \| (yes|no) \| (yes|no) \|$`).FindAllStringSubmatch(string(page), -1)
	require.Len(t, rows, 2)
	// Without a policy, two calls are two turns, and each fails after a minute.
	policies := []string{
		`{policies: {retries: {p: {policy: constant, duration: 1ms, maxRetries: 2}}}, targets: {actors: {cart: {retry: p}}}}`,
		`{policies: {timeouts: {p: 1s}}, targets: {actors: {cart: {timeout: p}}}}`,
		`{policies: {circuitBreakers: {p: {trip: consecutiveFailures >= 1, timeout: 1h}}}, targets: {actors: {cart: {circuitBreaker: p, circuitBreakerScope: type}}}}`,
	}
	for _, row := range rows {
		for i, policy := range policies {
			o := host.Options{Rules: rules(t, policy)}
			synctest.Test(t, func(t *testing.T) {
				s := newCluster(t).add(host.Settings{}, o)
				s.turn = func(ctx context.Context, _ *host.Call) (*app.Response, error) {
					select {
					case <-ctx.Done():
					case <-time.After(time.Minute):
					}
					return nil, errors.New("failed")
				}
				began := time.Now()
				for range 2 {
					call := host.Call{Actor: cart("1")}
					if row[1] != "method" {
						call.Reminder = &internalsv1.Reminder{ActorType: "cart", ActorId: "1"}
					}
					_, err := s.Call(t.Context(), call)
					require.Error(t, err)
				}
				require.Equal(t, row[2+i] == "yes", time.Since(began) != 2*time.Minute, "%s: %s", row[1], policy)
			})
		}
	}
}

func TestFailureKeepsItsClassBetweenSidecars(t *testing.T) {
	near, far := pair(t, host.Settings{}, host.Options{})
	failures := map[errclass.Class]error{
		errclass.Timeout: outbound.ErrTimeout, errclass.Rejected: resiliency.StatusError(400), errclass.Fault: resiliency.StatusError(500),
	}
	far.turn = func(_ context.Context, c *host.Call) (*app.Response, error) {
		return nil, failures[errclass.Class(c.Request.Path)]
	}
	for class := range failures {
		require.Equal(t, class, errclass.Of(near.call(t.Context(), "far", string(class))))
	}
}

func TestMatchingSeesTheStatusOfAnActorOnAnyHost(t *testing.T) {
	o := host.Options{Rules: rules(t, `{policies: {retries: {p: {policy: constant, duration: 1ms, maxRetries: 2, matching: {httpStatusCodes: "429,503"}}}},
		targets: {actors: {cart: {retry: p}}}}`)}
	near, far := pair(t, host.Settings{}, o)
	var status, turns atomic.Int64
	near.turn = func(context.Context, *host.Call) (*app.Response, error) {
		turns.Add(1)
		return nil, resiliency.StatusError(status.Load())
	}
	far.turn = near.turn
	for code, want := range map[int64]int64{429: 3, 503: 3, 500: 1, 400: 1} {
		status.Store(code)
		for _, id := range []string{"near", "far"} {
			require.Error(t, near.call(t.Context(), id, "m"))
			require.Equal(t, want, turns.Swap(0), "status %d of the actor %s", code, id)
		}
	}
}
