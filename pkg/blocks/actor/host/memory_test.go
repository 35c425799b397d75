package host_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// limitedHost is a host whose memory is scarce, and whose share has room for four waiting calls.
type limitedHost struct {
	*sidecar
	load *admission.Load
}

func newLimitedHost(t *testing.T) limitedHost {
	t.Helper()
	r := rules(t, "{}")
	r.Load = admission.NewLoad(80<<20, telemetry.Discard())
	r.Load.Memory().Measure = func() memory.Usage { return memory.Usage{Live: 50 << 20} }
	return limitedHost{newCluster(t).add(host.Settings{}, host.Options{Rules: r}), r.Load}
}

// A largeCall sends a megabyte to an actor.
type largeCall func(limitedHost, context.Context, host.Actor) error

func (s limitedHost) fromAPI(ctx context.Context, a host.Actor) error {
	request := s.load.NewRequest(ctx)
	admission.AddBody(request, 1e6)
	_, err := s.Call(request, host.Call{Actor: a, Request: &app.Request{Path: "large"}})
	return err
}

func (s limitedHost) fromPeer(ctx context.Context, a host.Actor) error {
	_, err := s.ServeActor(ctx, a, &app.Request{Path: "large", Data: make([]byte, 1e6)})
	return err
}

// fill makes calls until one is refused, and returns how many wait.
func (s limitedHost) fill(ctx context.Context, call largeCall, a host.Actor) (waiting int, refusal error) {
	for ; waiting < 20; waiting++ {
		result := make(chan error, 1)
		go func() { result <- call(s, ctx, a) }()
		synctest.Wait()
		if len(result) > 0 {
			return waiting, <-result
		}
	}
	return waiting, nil
}

func TestAHangingActorLeavesMemoryForOtherWaitingCalls(t *testing.T) {
	for name, call := range map[string]largeCall{"API": limitedHost.fromAPI, "peer": limitedHost.fromPeer} {
		synctest.Test(t, func(t *testing.T) {
			s := newLimitedHost(t)
			release := s.holding()
			s.start(t.Context(), s.sidecar, "1", "hold")
			s.start(t.Context(), s.sidecar, "2", "hold")

			leaving, leave := context.WithCancel(t.Context())
			waiting, refusal := s.fill(leaving, call, cart("1"))
			require.Equal(t, 4, waiting, name)
			require.True(t, admission.IsBusy(refusal), refusal)
			require.ErrorContains(t, refusal, "wait for the actor cart/1")
			if name == "peer" {
				require.Contains(t, status.Convert(refusal).Proto().String(), "ACTOR_FULL", "an older sidecar responds with 429 too")
			}
			waiting, _ = s.fill(leaving, call, cart("2"))
			require.Equal(t, 2, waiting, "calls can still wait for another actor")
			require.NoError(t, call(s, t.Context(), cart("3")))

			leave()
			synctest.Wait()
			waiting, _ = s.fill(t.Context(), call, cart("1"))
			require.Equal(t, 4, waiting, "abandoned calls free their memory")
			close(release)
			synctest.Wait()
			require.Equal(t, []string{"1 hold", "2 hold", "3 large", "1 large", "1 large", "1 large", "1 large"}, s.seen())
		})
	}
}

func TestCallsThatWaitForAHostAreLimitedByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waiting, refusal := newLimitedHost(t).fill(t.Context(), limitedHost.fromAPI, host.Actor{Type: "missing", ID: "1"})
		require.Equal(t, 4, waiting)
		require.ErrorIs(t, refusal, admission.ErrBusy)
	})
}

func TestACallForWhichTheAppHasNoRoomIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLimitedHost(t)
		s.turn = func(context.Context, *host.Call) (*app.Response, error) {
			return nil, errors.Join(app.ErrBusy, new(admission.BusyError))
		}
		require.ErrorIs(t, s.fromAPI(t.Context(), cart("1")), admission.ErrBusy)
		require.Len(t, s.seen(), 1)
	})
}
