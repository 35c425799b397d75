package attention

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/tracetree"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// failedCallTimeout limits the reading of the trace and the log for a FailedCall.
const failedCallTimeout = 10 * time.Second

// FailedCall is a call by a failed activity, which the called app has failed. The activity's own error rarely says more than
// a status code. The JSON names are a contract with programs.
type FailedCall struct {
	Activity string `json:"activity"`
	AppID    string `json:"appID"`
	// Call is the title of the app's span, such as "Handle /charges", and Error its error.
	Call   string    `json:"call"`
	Error  string    `json:"error,omitempty"`
	SpanID string    `json:"spanID"`
	Time   time.Time `json:"time"`
	// Lines is an excerpt of what the app has printed during the call. It may include lines of concurrent calls.
	Lines []string `json:"lines,omitempty"`
}

// FindFailedCall returns the call behind the foremost failure of an instance. It returns nil if the instance's trace shows none,
// or cannot be read.
func FindFailedCall(ctx context.Context, src source.Source, e workflowapi.Explanation) *FailedCall {
	activity, found := workflows.FailedActivityOf(e)
	if !found || e.TraceID == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, failedCallTimeout)
	defer cancel()
	spans, _ := src.Place().Trace(ctx, e.TraceID) // The explanation is useful without the call.
	span := tracetree.FailedCallee(spans, activity.Instance, activity.EventID)
	if span == nil {
		return nil
	}
	call := &FailedCall{
		Activity: activity.Name, AppID: span.Service(), Call: tracetree.Title(span.Span), Error: span.Failure(), SpanID: span.ID, Time: span.Begin,
	}
	apps, _ := src.Place().AppsWithLogs(ctx) // The app's name is useful without its lines.
	if i := slices.IndexFunc(apps, func(id string) bool { return strings.EqualFold(id, call.AppID) }); i >= 0 {
		call.AppID = apps[i] // Zipkin has it in lower case.
		filter := &logsearch.Filter{Origin: "app", HideRoutine: true, During: logsearch.PeriodsOf(span.Span)}
		_ = filter.Read(ctx, src.Place(), call.AppID, 0)
		call.Lines = logsearch.Exception(filter.Take().Lines)
	}
	return call
}
