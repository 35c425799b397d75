package schedulerapi

import (
	"context"

	"google.golang.org/grpc"
)

// App names an app.
type App struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
}

// Announcement is what a sidecar says about its own app.
type Announcement struct {
	App
	// OnCall says that invocations and actor calls wake the app.
	OnCall bool `json:"onCall"`
	// ActorTypes replace those that the app has announced before, unless there are none: a sidecar that has just
	// started does not know them yet.
	ActorTypes []string `json:"actorTypes,omitempty"`
}

// WakeTarget is what a call is for. It has either an AppID or an ActorType.
type WakeTarget struct {
	App
	ActorType string `json:"actorType,omitempty"`
	// Workflows says that the call is for the app's workflows, which wake it without Announcement.OnCall.
	Workflows bool `json:"workflows,omitempty"`
}

// WakeQuery is the request of FindWakeup.
type WakeQuery struct {
	Caller App        `json:"caller"`
	Target WakeTarget `json:"target"`
}

// Announce stores an announcement.
func Announce(ctx context.Context, conn grpc.ClientConnInterface, a Announcement) error {
	_, err := Call[struct{}](ctx, conn, WakeupAnnounce, a)
	return err
}

// FindWakeup returns the id of the app that a call of the target wakes, or "" if it wakes none.
func FindWakeup(ctx context.Context, conn grpc.ClientConnInterface, caller App, t WakeTarget) (string, error) {
	return Call[string](ctx, conn, WakeupFind, WakeQuery{caller, t})
}
