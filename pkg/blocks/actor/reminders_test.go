package actor

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

// onlyHost is a placement that gives all actors to this sidecar.
type onlyHost struct{}

func (onlyHost) Lookup(context.Context, string, string) (placementclient.Host, error) {
	return placementclient.Host{Local: true}, nil
}
func (onlyHost) Owns(string, string) bool { return true }
func (onlyHost) Serving() error           { return nil }

// failingApp fails every turn.
type failingApp struct{}

func (failingApp) Turn(context.Context, *host.Call) (*app.Response, error) {
	return nil, errors.New("out of stock")
}
func (failingApp) Deactivate(context.Context, Ref, host.Reason) error { return nil }

func TestAReminderForWhichThereIsNoRoomComesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &Block{log: slog.New(slog.DiscardHandler), host: host.New(host.Options{AppID: "shop", Placement: onlyHost{}, MaxActive: 1})}
		defer b.host.Close(t.Context())
		b.host.Register("Cart", host.Settings{}, failingApp{})
		fire := func(id string) error {
			return b.fireReminder(t.Context(), &schedulerv1.WatchJobsResponse{Name: "expire", Metadata: schedulerapi.Key{ActorType: "Cart", ActorID: id}.Metadata()})
		}
		require.EqualError(t, fire("ada"), "out of stock")

		began := time.Now()
		require.ErrorIs(t, fire("bob"), schedulerclient.ErrNotDelivered)
		require.Positive(t, time.Since(began), "without a pause, it would keep the stream from other firings")
	})
}

func TestOnlyTheAppsOwnRemindersReachItsWorkflows(t *testing.T) {
	const workflows = "dapr.internal.default.shop.retentioner"
	b := &Block{o: Options{AppID: "shop"}, log: slog.New(slog.DiscardHandler), host: host.New(host.Options{AppID: "shop", Placement: onlyHost{}})}
	defer b.host.Close(t.Context())
	b.host.Register("Cart", host.Settings{}, failingApp{})
	b.host.Register(workflows, host.Settings{}, failingApp{})
	delivered := func(actorType, by string) bool {
		key := schedulerapi.Key{AppID: by, ActorType: actorType, ActorID: "1"}
		return b.fireReminder(t.Context(), &schedulerv1.WatchJobsResponse{Name: "retention", Metadata: key.Metadata()}) != nil
	}
	require.True(t, delivered(workflows, "shop"))
	require.False(t, delivered(workflows, "web"))
	require.True(t, delivered("Cart", "web"))
}

func TestAReminderInAFullNamespaceGets429(t *testing.T) {
	full := status.Error(codes.ResourceExhausted, "the namespace has used its quota")
	var e *apierror.Error
	require.ErrorAs(t, creating.fail(full), &e)
	require.Equal(t, http.StatusTooManyRequests, e.HTTP)
	require.Equal(t, codes.ResourceExhausted, e.GRPC)
	require.Equal(t, "ERR_ACTOR_REMINDER_CREATE", e.Code)
	require.Equal(t, "error creating actor reminder: the namespace has used its quota", e.Message)

	require.ErrorAs(t, creating.fail(status.Error(codes.Unavailable, "the scheduler is not available")), &e)
	require.Equal(t, http.StatusInternalServerError, e.HTTP)
}
