package schedulerapi

import (
	"context"
	"fmt"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// ReportLifetime is how long a report counts, unless its sidecar has a stream: see SetSidecar. A sidecar with work
	// repeats its report several times within it, because a new leader has none.
	ReportLifetime = 9 * time.Second
	// MaxHolds is the most holds in a report.
	MaxHolds = 1000
	// MaxName is the most bytes of a namespace, an app id or Report.Sidecar.
	MaxName = 256
	// maxCount keeps sums from overflowing.
	maxCount = 100_000_000
)

// A Report is the work of one sidecar. It replaces the last one with the same Sidecar.
type Report struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	// Sidecar tells the sidecars of an app apart.
	Sidecar string `json:"sidecar"`
	// Queued waits for a free slot or a worker, and Running has one.
	Queued  int        `json:"queued,omitempty"`
	Running int        `json:"running,omitempty"`
	Holds   []HeldWork `json:"holds,omitempty"`
}

// HeldWork counts the calls, activities and children that a sidecar keeps until another app has a replica.
type HeldWork struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	Count     int    `json:"count"`
}

// ReportAnswer is the scheduler's response to a Report, also to one without work.
type ReportAnswer struct {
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

// RegisterReports offers ReportsService on a server.
func RegisterReports(server grpc.ServiceRegistrar, s DemandServer) {
	Register(server, Unary(ReportsSend, s.Report))
}

// SendReport reports a sidecar's work.
func SendReport(ctx context.Context, conn grpc.ClientConnInterface, r Report) (ReportAnswer, error) {
	return Call[ReportAnswer](ctx, conn, ReportsSend, r)
}

// SetSidecar puts Report.Sidecar into the first message of a stream of WatchJobs. While that stream is open, the
// sidecar's last report counts however old it is. A stream without the name makes its app AppDemand.Unreported.
func SetSidecar(initial *schedulerv1.WatchJobsRequestInitial, sidecar string) {
	sidecarField.add(initial, protowire.AppendString(nil, sidecar))
}

// SidecarOf returns the name that SetSidecar has put into a message, or "".
func SidecarOf(initial *schedulerv1.WatchJobsRequestInitial) string {
	name, _ := protowire.ConsumeString(sidecarField.find(initial))
	if !IsName(name) {
		return ""
	}
	return name
}
