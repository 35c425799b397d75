package actor

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestASuspensionThatRunsOutOfTimeStillGivesUpTheTypes(t *testing.T) {
	b := New(Options{
		AppID: "shop", SetReady: func(string) {}, Log: slog.New(slog.DiscardHandler), Metrics: telemetry.NewMetrics("shop"),
		DialPlacement: func(context.Context) (*grpc.ClientConn, error) { return nil, errors.New("no placement") },
	})
	d := &declaration{types: map[string]settings{"Cart": {}}}
	b.alive, b.declarations, b.hosted = true, []*declaration{d}, map[string]*declaration{"Cart": d}
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	b.updating <- struct{}{} // another change has found nothing more to do, and is about to return
	b.Suspend(ended)
	<-b.updating

	b.background.Wait()
	require.False(t, b.Hosts())
	require.NoError(t, b.host.Close(t.Context()))
}

type noStore struct{ fenced.Backend }

func (noStore) ActorStore() (state.ActorStore, error) {
	return state.ActorStore{}, state.ErrNoActorStore
}

// The types of a response are declared a moment before the block finds out that it cannot host them.
func TestARequestBetweenDeclarationAndHostingNamesTheMissingStore(t *testing.T) {
	b := New(Options{
		AppID: "shop", SetReady: func(string) {}, Log: slog.New(slog.DiscardHandler), Metrics: telemetry.NewMetrics("shop"), Store: noStore{},
		DialPlacement: func(context.Context) (*grpc.ClientConn, error) { return nil, errors.New("no placement") },
	})
	b.declared.Store(&map[string]*declaration{"Cart": {}})
	cart := Ref{Type: "Cart", ID: "a"}

	require.ErrorIs(t, b.CreateReminder(t.Context(), Alarm{Actor: cart, Name: "r"}, nil, true), state.ErrNoActorStore)
	require.ErrorIs(t, b.CreateTimer(t.Context(), Alarm{Actor: cart, Name: "t"}, ""), state.ErrNoActorStore)
	require.ErrorIs(t, b.SaveState(t.Context(), cart, nil), state.ErrNoActorStore)
	require.NoError(t, b.host.Close(t.Context()))
}
