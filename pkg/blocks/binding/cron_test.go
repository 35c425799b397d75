package binding

import (
	"context"
	"errors"
	"testing"
	"time"
	_ "time/tzdata"

	contrib "github.com/dapr/components-contrib/bindings"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing/spantest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// In Cairo, 00:00 is skipped on a Friday in April.
func TestCronOnADayWithoutAMidnight(t *testing.T) {
	cairo, err := time.LoadLocation("Africa/Cairo")
	require.NoError(t, err)
	for text, zone := range map[string]*time.Location{"CRON_TZ=Africa/Cairo 0 12 * * FRI": time.UTC, "0 0 12 * * FRI": cairo} {
		schedule, err := parseCron(text)
		require.NoError(t, err)
		at := time.Date(2027, time.January, 1, 12, 0, 0, 0, cairo)
		for range 52 {
			next := schedule.Next(at.In(zone))
			at = at.AddDate(0, 0, 7)
			require.Equal(t, at.UTC(), next.UTC(), text)
		}
	}
}

func TestNightlyCronTicksOnceWhenTheClocksChange(t *testing.T) {
	schedule, err := parseCron("CRON_TZ=Europe/Berlin 30 2 * * *")
	require.NoError(t, err)
	tick := time.Date(2026, time.December, 31, 12, 0, 0, 0, time.UTC)
	for day := range 365 {
		tick = schedule.Next(tick)
		require.Equal(t, day+1, tick.YearDay())
	}
}

func TestAFailedCronEventIsDropped(t *testing.T) {
	ctx, tracer, finish := spantest.Start(t, false)
	var log lockedbuffer.Buffer
	o := Options{Log: telemetry.NewLogger(&log, telemetry.LogOptions{}), Metrics: telemetry.NewMetrics("app"), Tracer: tracer}
	o.Rules = resiliency.NewRules("", o.Metrics, o.Log)
	o.Rules.Symptoms = diagnostics.New(o.Log)
	b := New(o)
	ctx, stop := context.WithCancel(b.reportingDrops(ctx, "nightly", new(binding)))
	fire := func(err error) {
		fireCron(ctx, func(context.Context, *contrib.ReadResponse) ([]byte, error) { return nil, err }, time.Now())
	}
	fire(nil)
	fire(errors.New("responded with 500"))
	stop()
	fire(context.Canceled)
	require.InDelta(t, 1, testutil.ToFloat64(b.dropped.WithLabelValues("nightly", "", "retries_exhausted")), 0)
	require.Regexp(t, "warn.*event dropped.*nightly", log.String())
	found := o.Rules.Symptoms.Report(t.Context()).Symptoms
	require.Len(t, found, 1)
	require.Equal(t, symptom.Subject{Kind: symptom.Dropped, Name: "nightly", Reason: "retries_exhausted"}, found[0].Subject)
	spans := finish()
	require.Len(t, spans, 1)
	require.Equal(t, "event dropped (retries_exhausted): responded with 500", spans[0].Tags["error"])
}
