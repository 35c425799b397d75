// Package storemove keeps an app's entries in the scheduler together with its actor store. Transfer moves the entries
// for "dapr state export" and "import". Guard notices when an ordinary sidecar has the wrong data for them.
package storemove

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

// App is what Transfer and Guard know of their sidecar.
type App struct {
	Namespace, ID string
	States        *state.Block
	// Scheduler is nil if the sidecar has none, and WhyNoScheduler then says why.
	Scheduler      *schedulerclient.Client
	WhyNoScheduler string
	// Scope returns the scope of the reminders of a store, whose ID is empty if it has none. Scope is nil unless the
	// scheduler belongs to the local service.
	Scope func(storeID string) (string, error)
	// AcceptScheduler is the value of AcceptSchedulerVariable.
	AcceptScheduler string
}

// storeID gives the store an ID if create is set. Otherwise the result may be empty.
func (a App) storeID(ctx context.Context, create bool) (string, error) {
	if create {
		return a.States.ActorStoreID(ctx)
	}
	return a.States.FindActorStoreID(ctx)
}

func (a App) owner(storeID string) (o stateapi.Owner, err error) {
	o = stateapi.Owner{ScopedApp: schedulerapi.ScopedApp{Namespace: a.Namespace, AppID: a.ID}, StoreID: storeID, Scoped: a.Scope != nil}
	if o.Scoped {
		o.Scope, err = a.Scope(storeID)
	}
	return o, err
}
