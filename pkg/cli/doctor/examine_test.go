package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

func TestNoDiagnosisFollowsFromATimeout(t *testing.T) {
	damaged := func(err error) []Finding {
		return []Finding{problem("it is damaged: %v", err).WithFix("replace it").WithRepair(alreadyDone)}
	}
	for name, tt := range map[string]struct {
		run  func(ctx context.Context, cancel func()) ([]Finding, error)
		want string
	}{
		"the check drops the error of its context": {func(ctx context.Context, _ func()) ([]Finding, error) {
			<-ctx.Done()
			return append(damaged(errors.New("signal: killed")), okay("the rest is intact")), nil
		}, "the check timed out"},
		"the check ignores its context": {func(context.Context, func()) ([]Finding, error) {
			time.Sleep(checkTimeout)
			return damaged(errors.New("no response")), nil
		}, "the check timed out"},
		"the user interrupts": {func(_ context.Context, cancel func()) ([]Finding, error) {
			cancel()
			return damaged(errors.New("signal: killed")), nil
		}, "the check was canceled"},
		"a read has a shorter timeout": {func(context.Context, func()) ([]Finding, error) {
			return damaged(fmt.Errorf("read: %w", os.ErrDeadlineExceeded)), nil
		}, "the check timed out: read: i/o timeout"},
		"the API server gives up": {func(context.Context, func()) ([]Finding, error) {
			return damaged(apierrors.NewTimeoutError("etcd is slow", 0)), nil
		}, "the check timed out: Timeout: etcd is slow"},
		"the check returns a timeout": {func(context.Context, func()) ([]Finding, error) {
			return nil, fmt.Errorf("list pods: %w", context.DeadlineExceeded)
		}, "the check timed out: list pods: context deadline exceeded"},
		"a call is canceled": {func(context.Context, func()) ([]Finding, error) {
			return damaged(context.Canceled), nil
		}, "the check was canceled: context canceled"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				want := inconclusive("slow", tt.want)
				want.Check = "slow"
				require.Equal(t, []Finding{want}, examine[func()](ctx, cancel, []check[func()]{{"slow", tt.run}}))
			})
		})
	}
}

func TestAClusterThatTimesOut(t *testing.T) {
	f := Unreachable(fmt.Errorf("list the pods: %w", context.DeadlineExceeded))
	require.Equal(t, Error, f.Level)
	require.Equal(t, "the check timed out: list the pods: context deadline exceeded", f.Found)
}

func TestTimeoutsOnThisMachine(t *testing.T) {
	m := healthy(t)
	only := func(run func(context.Context, *Machine) ([]Finding, error)) Finding {
		t.Helper()
		found := runCheck(t.Context(), m, check[*Machine]{run: run})
		require.Len(t, found, 1)
		return found[0]
	}
	m.Resolve = func(context.Context, string) ([]string, error) { return nil, &net.DNSError{IsTimeout: true} }
	require.Contains(t, only(checkLoopback).Found, "the check timed out")

	register(t, m, instances.Instance{AppID: "orders", PID: 7})
	m.Outbound = func(context.Context, instances.Instance) (bool, string, error) {
		return false, "", context.DeadlineExceeded
	}
	require.Contains(t, only(checkSidecars).Found, "the sidecar of orders (process 7) does not respond", "a process that hangs is still named")

	m = healthy(t)
	register(t, m, instances.Instance{AppID: "orders", PID: 7, AppPort: 1})
	m.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, os.ErrDeadlineExceeded }
	require.Contains(t, only(checkLoopback).Found, "the check timed out")
	require.Contains(t, only(checkSidecars).Found, "the check timed out")
}
