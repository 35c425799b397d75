package tracing

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

const (
	// sendEvery is how long a span waits at most until it is sent.
	sendEvery = time.Second
	// mostWaiting is the number of spans that may wait for one exporter. Later spans are lost.
	mostWaiting = 4096
)

// batch is the SDK's batch processor for one exporter. It adds lines in the log about lost spans,
// which the SDK reports only to a logger of the whole process.
type batch struct {
	sdktrace.SpanProcessor
	exporter *reportingExporter
}

// newBatch starts a batch. to names the exporter's server in the log.
func newBatch(e sdktrace.SpanExporter, to string, log *slog.Logger) *batch {
	r := &reportingExporter{SpanExporter: e, to: to, log: log}
	return &batch{sdktrace.NewBatchSpanProcessor(r, sdktrace.WithBatchTimeout(sendEvery), sdktrace.WithMaxQueueSize(mostWaiting)), r}
}

// OnEnd implements sdktrace.SpanProcessor. It drops a span before the SDK's queue is full, so that it can count it.
func (b *batch) OnEnd(s sdktrace.ReadOnlySpan) {
	if b.exporter.waiting.Add(1) > mostWaiting {
		b.exporter.waiting.Add(-1)
		b.exporter.lost.Add(1)
		return
	}
	b.SpanProcessor.OnEnd(s)
}

// reportingExporter logs how many spans found no place in the queue. It logs once that the server
// refuses spans, and once that they arrive again.
type reportingExporter struct {
	sdktrace.SpanExporter
	to            string
	log           *slog.Logger
	waiting, lost atomic.Int64
	failed        atomic.Bool
}

// ExportSpans implements sdktrace.SpanExporter. It returns no error, because the SDK would print each.
func (e *reportingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	e.waiting.Add(-int64(len(spans)))
	if lost := e.lost.Swap(0); lost > 0 {
		e.log.Warn("traces are incomplete, because a server takes them too slowly: lower spec.tracing.samplingRate", "lostSpans", lost)
	}
	err := e.SpanExporter.ExportSpans(ctx, spans)
	if failed := err != nil; e.failed.Swap(failed) != failed {
		if failed {
			e.log.Warn("traces are lost until "+e.to+" accepts them", "error", err)
		} else {
			e.log.Info("traces are sent to " + e.to + " again")
		}
	}
	return nil
}
