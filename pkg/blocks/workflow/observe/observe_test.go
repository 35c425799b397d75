package observe_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

func TestLatencyCountsFromTheStartTimeAndNamesAreLimited(t *testing.T) {
	registry, created := prometheus.NewRegistry(), time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	o := observe.New(observe.Options{Metrics: registry})
	begin := func(name string) {
		o.Began(&protos.HistoryEvent{Timestamp: timestamppb.New(created), EventType: &protos.HistoryEvent_ExecutionStarted{
			ExecutionStarted: &protos.ExecutionStartedEvent{Name: name, ScheduledStartTimestamp: timestamppb.New(created.Add(time.Hour))},
		}}, created.Add(time.Hour+7*time.Millisecond))
	}
	begin("while off")
	o.SetMetrics(true, nil)
	begin("with other buckets")
	o.SetMetrics(true, []float64{10})
	for i := range 1002 {
		begin(strconv.Itoa(i))
	}

	families, err := registry.Gather()
	require.NoError(t, err)
	require.Len(t, families, 1)
	series := families[0].GetMetric()
	require.Len(t, series, 1001)
	assert.Equal(t, "(other)", series[0].GetLabel()[1].GetValue())
	assert.InDelta(t, 14, series[0].GetHistogram().GetSampleSum(), 0.001)
	assert.Len(t, series[0].GetHistogram().GetBucket(), 1)
}

func TestTheTraceOfTheGoSDKGoesOnWhileTracingIsOff(t *testing.T) {
	const trace, span = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
	req := &protos.CreateInstanceRequest{ParentTraceContext: &protos.TraceContext{TraceParent: trace, SpanID: span}} //nolint:staticcheck // SDKs still send it
	observe.New(observe.Options{}).Creating(t.Context(), req)(nil)
	assert.Equal(t, "00-"+trace+"-"+span+"-01", req.GetParentTraceContext().GetTraceParent())
}

// The flag 02, which .NET 10 sets, says that the trace ID is random.
func TestOnlyTheSampledFlagKeepsATraceWhileTracingIsOff(t *testing.T) {
	for flags, kept := range map[string]bool{"00": false, "01": true, "02": false, "03": true} {
		req := new(protos.CreateInstanceRequest)
		ctx := tracing.NewContext(t.Context(), tracing.Link{Parent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-" + flags})
		observe.New(observe.Options{}).Creating(ctx, req)(nil)
		assert.Equal(t, kept, req.GetParentTraceContext() != nil, flags)
	}
}

func TestAnAppThatTracesByItselfGetsANewTraceAfterContinueAsNew(t *testing.T) {
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	continuing := func(parent *protos.TraceContext) *protos.TraceContext {
		return observe.New(observe.Options{}).Continuing(t.Context(), &protos.HistoryEvent{
			EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{ParentTraceContext: parent}},
		})
	}
	assert.Nil(t, continuing(nil))
	next := continuing(&protos.TraceContext{TraceParent: "00-" + trace + "-00f067aa0ba902b7-01"}).GetTraceParent()
	assert.Regexp(t, `^00-[0-9a-f]{32}-[0-9a-f]{16}-01$`, next)
	assert.NotContains(t, next, trace)
}

// A .NET app without OpenTelemetry marks every call as not sampled.
func TestTheSamplingRateDecidesAboutAStartThatIsNotSampled(t *testing.T) {
	const low, high = "4bf92f3577b34da603ce929d0e0e4736", "4bf92f3577b34da6f3ce929d0e0e4736" // the second half decides
	for _, c := range []struct{ rate, trace, flags string }{{"1", high, "01"}, {"0.5", low, "01"}, {"0.5", high, "00"}} {
		tracer := tracing.New(tracing.Options{Env: resource.Env{LookupEnv: func(string) (string, bool) { return "", false }}})
		settings := &resource.Settings{Configuration: resource.NewConfiguration()}
		settings.Configuration.Spec.Tracing.SamplingRate = c.rate
		require.NoError(t, tracer.Apply(t.Context(), settings))
		o := observe.New(observe.Options{Tracer: tracer})
		req := &protos.CreateInstanceRequest{ParentTraceContext: &protos.TraceContext{TraceParent: "00-" + c.trace + "-00f067aa0ba902b7-00"}}
		o.Creating(t.Context(), req)(nil)
		activity, _ := o.Activity(t.Context(), &protos.ActivityRequest{ParentTraceContext: o.TraceContext(&protos.HistoryEvent{
			EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{ParentTraceContext: req.GetParentTraceContext()}},
		})})
		parts := strings.Split(activity.GetTraceParent(), "-")
		assert.Equal(t, []string{c.trace, c.flags}, []string{parts[1], parts[3]}, "at the rate %s", c.rate)
		require.NoError(t, tracer.Close(t.Context()))
	}
}

func TestAnInstanceDoesNotBelongToTheTurnThatStartsIt(t *testing.T) {
	for _, flags := range []string{"00", "01"} {
		link := tracing.Link{Parent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-" + flags, State: "dapr-turn=7,a=b"}
		inRequest := &protos.CreateInstanceRequest{ParentTraceContext: &protos.TraceContext{TraceParent: link.Parent, TraceState: wrapperspb.String(link.State)}}
		observe.New(observe.Options{}).Creating(t.Context(), inRequest)(nil)
		assert.Equal(t, "a=b", inRequest.GetParentTraceContext().GetTraceState().GetValue())

		inHeader := new(protos.CreateInstanceRequest)
		observe.New(observe.Options{}).Creating(tracing.NewContext(t.Context(), link), inHeader)(nil)
		assert.NotContains(t, inHeader.GetParentTraceContext().GetTraceState().GetValue(), "dapr-turn")
	}
}

func TestWaitingWorkHasAGaugeForEachResource(t *testing.T) {
	registry := prometheus.NewRegistry()
	o := observe.New(observe.Options{Metrics: registry})
	o.WatchWaiting("store", func() int { return 7 })
	o.WatchWaiting("memory", func() int { return 0 })
	families, err := registry.Gather()
	require.NoError(t, err)
	require.Empty(t, families, "metrics are off")

	o.SetMetrics(true, nil)
	families, err = registry.Gather()
	require.NoError(t, err)
	require.Len(t, families, 1)
	series := families[0].GetMetric()
	require.Len(t, series, 1)
	assert.Equal(t, "store", series[0].GetLabel()[1].GetValue())
	assert.InDelta(t, 7, series[0].GetGauge().GetValue(), 0)
}
