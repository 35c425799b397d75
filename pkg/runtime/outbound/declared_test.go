package outbound_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// reply is a response with a status.
type reply struct {
	status int
	closed *int
}

func (r *reply) Failure() int {
	if r.status >= 400 {
		return r.status
	}
	return 0
}

func (r *reply) Close() error {
	*r.closed++
	return nil
}

func declared(p resiliency.Policies) *outbound.Target {
	return &outbound.Target{Declared: func() *resiliency.Policies { return &p }}
}

func TestFailedAnswersAreRepeated(t *testing.T) {
	calls, closed := 0, 0
	f := func(context.Context) (*reply, error) {
		calls++
		return &reply{500 + calls, &closed}, nil
	}
	got, err := outbound.Call(t.Context(), declared(resiliency.Policies{Retry: &resiliency.Policy{MaxRetries: 2}}), 0, f)
	require.NoError(t, err)
	require.Equal(t, 503, got.status, "the caller gets the last response")
	require.Equal(t, 3, calls)
	require.Equal(t, 2, closed, "the others are closed")
}

// The built-in retries for sidecars that cannot be reached must not multiply the declared ones.
func TestRetriesAddUp(t *testing.T) {
	target := declared(resiliency.Policies{Retry: &resiliency.Policy{MaxRetries: 2}})
	target.Retry = resiliency.ServiceRetries()
	target.Retry.Wait = nil
	for err, want := range map[error]int{status.Error(codes.Unavailable, ""): 1 + 2 + 3, errors.New("broken"): 1 + 2} {
		calls := 0
		require.Equal(t, err, outbound.Do(t.Context(), target, 0, func(context.Context) error {
			calls++
			return err
		}))
		require.Equal(t, want, calls, err)
	}
}

func TestDeclaredBuiltInRetries(t *testing.T) {
	for _, builtIn := range []int{0, 5} {
		target := declared(resiliency.Policies{Retry: &resiliency.Policy{MaxRetries: 2}, BuiltIn: &resiliency.Policy{MaxRetries: builtIn}})
		for retry, want := range map[int]int{0: 1 + 2, 3: 1 + 2 + builtIn} {
			target.Retry = resiliency.Policy{MaxRetries: retry}
			calls := 0
			require.Error(t, outbound.Do(t.Context(), target, 0, func(context.Context) error {
				calls++
				return errors.New("broken")
			}))
			require.Equal(t, want, calls)
		}
	}
}

func TestFinalErrorsAreNotRepeated(t *testing.T) {
	final, calls := errors.New("wrong ETag"), 0
	target := declared(resiliency.Policies{Retry: &resiliency.Policy{MaxRetries: 2}})
	target.Final = func(err error) bool { return errors.Is(err, final) }
	require.Equal(t, final, outbound.Do(t.Context(), target, 0, func(context.Context) error {
		calls++
		return final
	}))
	require.Equal(t, 1, calls)
}

// The time-out is for the beginning of a response. Its body may take longer.
func TestTimeoutOfAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target, closed := declared(resiliency.Policies{Timeout: time.Second}), 0
		var running func() bool // reports whether the context of the body has not ended
		_, err := outbound.Call(t.Context(), target, 0, func(ctx context.Context) (*reply, error) {
			running = context.AfterFunc(ctx, func() {})
			return &reply{200, &closed}, nil
		})
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.True(t, running())

		start := time.Now()
		_, err = outbound.Call(t.Context(), target, 0, func(ctx context.Context) (*reply, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		require.ErrorIs(t, err, outbound.ErrTimeout)
		require.Equal(t, time.Second, time.Since(start))
	})
}
