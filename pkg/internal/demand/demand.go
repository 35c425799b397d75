// Package demand is how much work each app has. Sidecars report theirs to the scheduler, which adds the jobs and
// reminders that are due. It runs while an app does not, so it can tell an autoscaler when the app must start.
package demand

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/internal/grpcjson"
)

// Service is the gRPC service of List and Get, which reach all apps.
const Service = "dapr.scheduler.demand.v1.Demand"

// App is the demand of an app at one moment.
type App struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	// Waiting counts the jobs, reminders and timers that are due, and that no sidecar has yet.
	Waiting int `json:"waiting"`
	// Queued is the sum of Report.Queued.
	Queued int `json:"queued"`
	// Running is the sum of Report.Running, and the firings that the app's sidecars have not answered.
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
func (a App) Work() int { return a.Waiting + a.Queued + a.Running + a.Held }

// Active reports whether the app needs a replica at some time between now and until.
func (a App) Active(until time.Time) bool {
	dueSoon := !a.NextDue.IsZero() && !a.NextDue.After(until)
	return a.Work() > 0 || a.Unreported || dueSoon
}

// Query is an autoscaler's question about an app.
type Query struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	// WakeBefore is how long before App.NextDue the app is active.
	WakeBefore time.Duration `json:"wakeBefore"`
	// UntilActive delays the answer until the app is active.
	UntilActive bool `json:"untilActive,omitempty"`
}

// State is the answer to a Query.
type State struct {
	// Work is App.Work.
	Work   int  `json:"work"`
	Active bool `json:"active"`
}

// Server is the scheduler's side. gRPC calls its methods concurrently. They may block until the context ends, and
// their errors have a status.
type Server interface {
	Report(ctx context.Context, r Report) (Answer, error)
	List(ctx context.Context, namespace string) ([]App, error)
	Get(ctx context.Context, q Query) (State, error)
}

// RegisterAdmin offers List and Get on a server, which must let no app call Service.
func RegisterAdmin(server grpc.ServiceRegistrar, s Server) {
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: Service,
		Methods:     []grpc.MethodDesc{grpcjson.Method(Service, "List", s.List), grpcjson.Method(Service, "Get", s.Get)},
	}, nil)
}

// List returns the apps of a namespace, or of all for "", in order. It has those with a job, a sidecar, held work or
// an autoscaler. The schedulers of Dapr and of earlier releases answer Unimplemented.
func List(ctx context.Context, conn grpc.ClientConnInterface, namespace string) ([]App, error) {
	return grpcjson.Call[[]App](ctx, conn, Service, "List", namespace)
}

// Get answers a query, and makes the app Watched. A new leader that still waits for reports answers Unavailable
// in place of a State that is not active.
func Get(ctx context.Context, conn grpc.ClientConnInterface, q Query) (State, error) {
	return grpcjson.Call[State](ctx, conn, Service, "Get", q)
}
