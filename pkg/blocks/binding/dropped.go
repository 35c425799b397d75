package binding

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func newDropCounter(m *telemetry.Metrics) *prometheus.CounterVec {
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "dapr_component_input_binding_dropped_total", Help: "The number of events that the app has not processed, and that are not delivered again.",
	}, []string{"component", "namespace", "reason"})
	m.MustRegister(counter)
	return counter
}

// reportingDrops returns the context for a driver's Read, through which it reports the events that it gives up.
func (b *Block) reportingDrops(ctx context.Context, name string, in *binding) context.Context {
	return events.WithDropReporter(ctx, func(cause error) {
		reason := string(cmp.Or(events.DropReasonOf(cause), events.RetriesExhausted))
		cause = in.spec.HideSecrets(cause)
		b.dropped.WithLabelValues(name, b.o.Namespace, reason).Add(float64(events.DropCountOf(cause)))
		level := slog.LevelWarn
		if in.spec.Type == cronType { // A timer skips the ticks that fall into a restart of the app.
			level = errclass.LevelOfAttempt(cause)
		}
		if b.o.Rules != nil && level == slog.LevelWarn {
			b.o.Rules.Symptoms.Dropped(name, "", reason, cause)
		}
		_, _, span := b.o.Tracer.Start(ctx, trace.SpanKindConsumer, "bindings/"+name, tracing.Link{}, attribute.String("dapr.drop_reason", reason))
		tracing.End(span, fmt.Errorf("event dropped (%s): %w", reason, cause))
		b.log.Log(ctx, level, "event dropped", "component", name, "reason", reason, "error", cause)
	})
}
