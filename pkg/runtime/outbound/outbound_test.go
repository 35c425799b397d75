package outbound_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func component(tb testing.TB, timeout time.Duration) *outbound.Target {
	tb.Helper()
	metrics := telemetry.NewComponentMetrics(telemetry.NewMetrics("app"), "state", "", "get")
	return &outbound.Target{IgnoresContext: true, Timeout: timeout, Metrics: metrics.Of("store")}
}

func TestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, leave := time.Now(), make(chan struct{})
		defer close(leave)
		_, err := outbound.Call(t.Context(), component(t, 5*time.Second), 0, func(context.Context) (int, error) {
			<-leave
			return 1, nil
		})
		require.ErrorIs(t, err, outbound.ErrTimeout)
		require.ErrorContains(t, err, "no response within 5s")
		require.Equal(t, 5*time.Second, time.Since(start))
	})
}

func TestCanceledCall(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := outbound.Call(ctx, component(t, time.Minute), 0, func(ctx context.Context) (int, error) {
		cancel()
		<-ctx.Done()
		return 0, ctx.Err()
	})
	require.ErrorIs(t, err, context.Canceled)
	require.NotErrorIs(t, err, outbound.ErrTimeout)
}

func TestNoCallAfterTheCallerHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		called := false
		err := outbound.Do(ctx, component(t, time.Minute), 0, func(context.Context) error {
			called = true
			return nil
		})
		synctest.Wait()
		require.ErrorIs(t, err, context.Canceled)
		require.False(t, called)
	})
}

func TestResultsAndErrors(t *testing.T) {
	c := component(t, time.Minute)
	got, err := outbound.Call(t.Context(), c, 0, func(context.Context) (int, error) { return 7, nil })
	require.NoError(t, err)
	require.Equal(t, 7, got)

	refused := errors.New("connection refused")
	_, err = outbound.Call(t.Context(), c, 0, func(context.Context) (int, error) { return 0, refused })
	require.Equal(t, refused, err)

	_, err = outbound.Call(t.Context(), c, 0, func(context.Context) (int, error) { panic("nil map") })
	require.EqualError(t, err, "the component's driver failed: nil map")
}

func TestRetriesAreThoseOfTheTarget(t *testing.T) {
	refused, calls := errors.New("connection refused"), 0
	f := func(context.Context) (int, error) {
		calls++
		return 0, refused
	}
	_, err := outbound.Call(t.Context(), &outbound.Target{Retry: resiliency.Policy{MaxRetries: 2}}, 0, f)
	require.Equal(t, refused, err)
	require.Equal(t, 3, calls)
	calls = 0
	_, err = outbound.Call(t.Context(), new(outbound.Target), 0, f)
	require.Equal(t, refused, err)
	require.Equal(t, 1, calls)
}

func BenchmarkCall(b *testing.B) {
	c := component(b, 5*time.Second)
	b.ReportAllocs()
	for b.Loop() {
		_, _ = outbound.Call(b.Context(), c, 0, func(context.Context) (int, error) { return 1, nil })
	}
}

func TestADriverThatObeysItsContextSeesTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := component(t, time.Second)
		c.IgnoresContext = false
		start := time.Now()
		_, err := outbound.Call(t.Context(), c, 0, func(ctx context.Context) (int, error) {
			deadline, ok := ctx.Deadline()
			require.True(t, ok)
			require.Equal(t, start.Add(time.Second), deadline)
			child, cancel := context.WithCancel(ctx) // as drivers do
			defer cancel()
			<-child.Done()
			return 0, child.Err()
		})
		require.ErrorIs(t, err, outbound.ErrTimeout)
		require.Equal(t, time.Second, time.Since(start))
	})
}

func TestTheContextEndsWithItsCall(t *testing.T) {
	c := component(t, time.Minute)
	c.IgnoresContext = false
	kept, err := outbound.Call(t.Context(), c, 0, func(ctx context.Context) (context.Context, error) { return ctx, ctx.Err() })
	require.NoError(t, err)
	require.ErrorIs(t, kept.Err(), context.Canceled)
}
