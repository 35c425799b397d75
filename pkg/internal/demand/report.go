package demand

import (
	"context"
	"fmt"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/internal/encoding/unknownfield"
	"github.com/hyperdapr/dapr/pkg/internal/grpcjson"
)

const reportService = "dapr.scheduler.demand.v1.Reports"

const (
	// Lifetime is how long a report counts, unless its sidecar has a stream: see Introduce. A sidecar with work
	// repeats its report several times within it, because a new leader has none.
	Lifetime = 9 * time.Second
	// MaxHolds is the most holds in a report.
	MaxHolds = 1000
	// MaxName is the most bytes of a namespace, an app id or Report.Sidecar.
	MaxName = 256
	// maxCount keeps sums from overflowing.
	maxCount = 100_000_000
)

// sidecarField is our own field of the message WatchJobsRequestInitial, a string. Other schedulers ignore it.
const sidecarField = 10001

// A Report is the work of one sidecar. It replaces the last one with the same Sidecar.
type Report struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	// Sidecar tells the sidecars of an app apart.
	Sidecar string `json:"sidecar"`
	// Queued waits for a free slot or a worker, and Running has one.
	Queued  int    `json:"queued,omitempty"`
	Running int    `json:"running,omitempty"`
	Holds   []Hold `json:"holds,omitempty"`
}

// A Hold counts the calls, activities and children that a sidecar keeps until another app has a replica.
type Hold struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	Count     int    `json:"count"`
}

// Answer is the scheduler's answer to a Report, also to one without work.
type Answer struct {
	// Full says why the namespace may start no new workflow instance, and what to do. It is empty if it may.
	Full string `json:"full,omitempty"`
}

// Validate returns an error that names the field that is missing or beyond its limit.
func (r Report) Validate() error {
	switch {
	case !IsName(r.Namespace) || !IsName(r.AppID) || !IsName(r.Sidecar):
		return fmt.Errorf("namespace, appID and sidecar must each have 1 to %d bytes", MaxName)
	case !isCount(r.Queued) || !isCount(r.Running):
		return fmt.Errorf("queued and running must each be from 0 to %d", maxCount)
	case len(r.Holds) > MaxHolds:
		return fmt.Errorf("the report has %d holds, and the limit is %d", len(r.Holds), MaxHolds)
	}
	for i, h := range r.Holds {
		if !IsName(h.Namespace) || !IsName(h.AppID) || !isCount(h.Count) {
			return fmt.Errorf("holds[%d] needs a namespace and an appID of 1 to %d bytes, and a count from 0 to %d", i, MaxName, maxCount)
		}
	}
	return nil
}

// IsName reports whether a text has 1 to MaxName bytes.
func IsName(text string) bool { return text != "" && len(text) <= MaxName }

func isCount(n int) bool { return n >= 0 && n <= maxCount }

// Register offers Send on a server.
func Register(server grpc.ServiceRegistrar, s Server) {
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: reportService,
		Methods:     []grpc.MethodDesc{grpcjson.Method(reportService, "Send", s.Report)},
	}, nil)
}

// Send reports a sidecar's work. The schedulers of Dapr and of earlier releases answer Unimplemented.
func Send(ctx context.Context, conn grpc.ClientConnInterface, r Report) (Answer, error) {
	return grpcjson.Call[Answer](ctx, conn, reportService, "Send", r)
}

// Introduce puts Report.Sidecar into the first message of a stream of WatchJobs. While that stream is open, the
// sidecar's last report counts however old it is. A stream without the name makes its app App.Unreported.
func Introduce(initial *schedulerv1.WatchJobsRequestInitial, sidecar string) {
	m := initial.ProtoReflect()
	m.SetUnknown(protowire.AppendString(protowire.AppendTag(m.GetUnknown(), sidecarField, protowire.BytesType), sidecar))
}

// SidecarOf returns the name that Introduce has put into a message, or "".
func SidecarOf(initial *schedulerv1.WatchJobsRequestInitial) string {
	name, _ := protowire.ConsumeString(unknownfield.Find(initial, sidecarField, protowire.BytesType)) // empty without one
	if !IsName(name) {
		return ""
	}
	return name
}
