package schedulerapi

import (
	"context"
	"time"

	"google.golang.org/grpc"
)

// ScopedApp names the workflows of an app in one state store.
type ScopedApp struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	// Scope is empty unless the app id is used with several stores.
	Scope string `json:"scope,omitempty"`
}

// RecoveryState is the response of CheckRecovery.
type RecoveryState struct {
	// Created is when the scheduler's data was created or last restored, or zero if it does not know that.
	Created time.Time `json:"created,omitzero"`
	// Founded is Created without imports and snapshots. A scheduler of de52dc09 or before, which notes neither, leaves it out.
	Founded time.Time `json:"founded,omitzero"`
	// Recovered says that the app has called FinishRecovery for this data.
	Recovered bool `json:"recovered"`
}

// Recovered is the request of FinishRecovery.
type Recovered struct {
	ScopedApp
	Created time.Time `json:"created,omitzero"`
}

// CheckRecovery asks whether an app must recover.
func CheckRecovery(ctx context.Context, conn grpc.ClientConnInterface, app ScopedApp) (RecoveryState, error) {
	return Call[RecoveryState](ctx, conn, RecoveryCheck, app)
}

// FinishRecovery reports that an app has recovered. created is when the scheduler's data was created or restored, as
// CheckRecovery returned it, so the report does not count for newer data.
func FinishRecovery(ctx context.Context, conn grpc.ClientConnInterface, app ScopedApp, created time.Time) error {
	_, err := Call[struct{}](ctx, conn, RecoveryDone, Recovered{app, created})
	return err
}

// RegisterReplica offers ReplicaService on a server, which must let no app in.
func RegisterReplica(server grpc.ServiceRegistrar, promote func(context.Context) error) {
	Register(server, Unary(ReplicaPromote, func(ctx context.Context, _ struct{}) (struct{}, error) {
		return struct{}{}, promote(ctx)
	}))
}

// Promote makes a replica found a new cluster with its data. Unless it is the only one that has data, the error has
// the code FailedPrecondition and the reason.
func Promote(ctx context.Context, conn grpc.ClientConnInterface) error {
	_, err := Call[struct{}](ctx, conn, ReplicaPromote, struct{}{})
	return err
}
