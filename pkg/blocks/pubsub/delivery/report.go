package delivery

import (
	"context"
	"fmt"
	"log/slog"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// This file tells the user about each dropped event.

// Reporter tells the user what has happened to events, through logs, metrics, traces and diagnostics. Tracer and
// Symptoms may be nil.
type Reporter struct {
	Log      *slog.Logger
	Metrics  *Metrics
	Tracer   *tracing.Tracer
	Symptoms *diagnostics.Recorder
	// dropLogLimit rate-limits the warnings about dropped events, and the excess is logged at debug level. Otherwise a
	// subscription whose routing rules match few events of a busy topic would flood the log.
	dropLogLimit *rate.Limiter
	drops        recentDrops
}

// NewReporter returns a Reporter, which is safe for concurrent use.
func NewReporter(log *slog.Logger, m *Metrics, tracer *tracing.Tracer, symptoms *diagnostics.Recorder) *Reporter {
	return &Reporter{Log: log, Metrics: m, Tracer: tracer, Symptoms: symptoms, dropLogLimit: rate.NewLimiter(10, 1000)}
}

// Drop reports a dropped event in the log, the trace, the metrics and the diagnostics. If cause carries no
// events.DropReason, Drop takes it for the error of the last delivery, and reports that the retries were exhausted. response
// is the start of the app's response, or "".
func (r *Reporter) Drop(ctx context.Context, name broker.TopicName, id string, parent envelope.Trace, cause error, response string) {
	message := "event dropped"
	reason := events.DropReasonOf(cause)
	if reason == "" {
		message = "event dropped after all declared retries"
		reason = events.RetriesExhausted
	}
	r.Metrics.drop(name.PubSub, name.Topic, reason, events.DropCountOf(cause))
	attributes := []any{"component", name.PubSub, "topic", name.Topic, "id", id, "reason", string(reason), "error", cause}
	explained := cause
	if response != "" {
		explained = fmt.Errorf("%w: %s", cause, response)
	}
	r.Symptoms.Dropped(name.PubSub, name.Topic, string(reason), explained)
	r.TraceFailure(ctx, name.Topic, parent, fmt.Errorf("event dropped (%s): %w", reason, cause), attribute.String("dapr.drop_reason", string(reason)))
	level := slog.LevelDebug
	if r.dropLogLimit.Allow() {
		level = slog.LevelWarn
	}
	r.Log.Log(ctx, level, message, append(attributes, r.ResponseAttribute(response)...)...)
}

// ResponseAttribute returns the attribute of the log for the start of an app's response, which may be "". A response can
// quote the event's data, so only a sidecar of "dapr run" logs it, for the terminal.
func (r *Reporter) ResponseAttribute(response string) []any {
	if response == "" || !r.Symptoms.Notifies() {
		return nil
	}
	return []any{"response", secrettext.MaskOutput(r.Symptoms.Hide(response))}
}

// TraceFailure records a failed span for an event, and returns the span's traceparent, or "" if tracing is off.
func (r *Reporter) TraceFailure(ctx context.Context, topic string, parent envelope.Trace, err error, attributes ...attribute.KeyValue) string {
	if !r.Tracer.On() {
		return ""
	}
	attributes = append(attributes, attribute.String("messaging.system", "pubsub"), attribute.String("messaging.destination.name", topic))
	_, link, span := r.Tracer.Start(ctx, trace.SpanKindConsumer, "pubsub/"+topic, tracing.Link(parent), attributes...)
	tracing.End(span, err)
	return link.Parent
}
