package schedulerapi

import (
	"context"
	"time"

	"google.golang.org/grpc"
)

// AppDemand is how much work an app has at one moment. Sidecars report theirs to the scheduler, which adds the jobs and
// reminders that are due. It runs while an app does not, so it can tell an autoscaler when the app must start.
type AppDemand struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	// Waiting counts the jobs, reminders and timers that are due, and that no sidecar has yet.
	Waiting int `json:"waiting"`
	// Queued is the sum of Report.Queued.
	Queued int `json:"queued"`
	// Running is the sum of Report.Running, and the firings that the app's sidecars have not responded.
	Running int `json:"running"`
	// Held counts what the sidecars of other apps hold for this one.
	Held int `json:"held"`
	// NextDue is the earliest time at which another job, reminder or timer is due, or zero.
	NextDue time.Time `json:"nextDue,omitzero"`
	// Since is when the oldest of Waiting was due or Held last rose above zero, whichever is earlier, or zero.
	Since time.Time `json:"since,omitzero"`
	// Unreported says that a sidecar is connected which never reports, such as one of an earlier release.
	Unreported bool `json:"unreported,omitempty"`
	// Watched says that an autoscaler follows the app's demand.
	Watched bool `json:"watched,omitempty"`
}

// Work is the sum of all counts.
func (a AppDemand) Work() int { return a.Waiting + a.Queued + a.Running + a.Held }

// Active reports whether the app needs a replica at some time between now and until.
func (a AppDemand) Active(until time.Time) bool {
	dueSoon := !a.NextDue.IsZero() && !a.NextDue.After(until)
	return a.Work() > 0 || a.Unreported || dueSoon
}

// DemandQuery is an autoscaler's question about an app.
type DemandQuery struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	// WakeBefore is how long before AppDemand.NextDue the app is active.
	WakeBefore time.Duration `json:"wakeBefore"`
	// UntilActive delays the response until the app is active.
	UntilActive bool `json:"untilActive,omitempty"`
}

// DemandState is the response to a DemandQuery.
type DemandState struct {
	// Work is AppDemand.Work.
	Work   int  `json:"work"`
	Active bool `json:"active"`
}

// DemandServer is the scheduler's side. gRPC calls its methods concurrently. They may block until the context ends, and
// their errors have a status.
type DemandServer interface {
	Report(ctx context.Context, r Report) (ReportAnswer, error)
	List(ctx context.Context, namespace string) ([]AppDemand, error)
	Get(ctx context.Context, q DemandQuery) (DemandState, error)
}

// RegisterDemand offers DemandService on a server, which must let no app call it.
func RegisterDemand(server grpc.ServiceRegistrar, s DemandServer) {
	Register(server, Unary(DemandList, s.List), Unary(DemandGet, s.Get))
}

// ListDemand returns the apps of a namespace, or of all for "", in order. It has those with a job, a sidecar, held work or
// an autoscaler.
func ListDemand(ctx context.Context, conn grpc.ClientConnInterface, namespace string) ([]AppDemand, error) {
	return Call[[]AppDemand](ctx, conn, DemandList, namespace)
}

// GetDemand responds to a query, and makes the app Watched. A new leader that still waits for reports responds with Unavailable
// in place of a DemandState that is not active.
func GetDemand(ctx context.Context, conn grpc.ClientConnInterface, q DemandQuery) (DemandState, error) {
	return Call[DemandState](ctx, conn, DemandGet, q)
}
