package tracing

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
)

const (
	// sendEvery is how long a span waits at most until it is sent.
	sendEvery = time.Second
	// mostWaiting is the number of spans that may wait for one exporter. Later spans are lost.
	mostWaiting = 4096
	// contentPerSpan is the number of bytes of messages that count as one more span, in the queue and in a request.
	contentPerSpan = 4 << 10
	// mostSent is the number of spans in one request. With messages, it stays below the 4 MiB that collectors accept.
	mostSent = sdktrace.DefaultMaxExportBatchSize
)

// batch is the SDK's batch processor for one exporter. It adds lines in the log about lost spans,
// which the SDK reports only to a logger of the whole process. It also replaces the SDK's timer, which would
// wake an idle sidecar every second.
type batch struct {
	sdktrace.SpanProcessor
	exporter *reportingExporter
	// unsampled says that the batch takes the spans that are not sampled, instead of the sampled ones.
	unsampled bool
	// flushPending is true from the start of the timer to the end of its flush.
	flushPending, isShutDown atomic.Bool
}

// newBatch starts a batch. to names the exporter's server in the log.
func (t *Tracer) newBatch(e sdktrace.SpanExporter, to string) *batch {
	r := &reportingExporter{SpanExporter: e, to: to, log: t.o.Log, hide: t.o.Hide}
	const queueSize = mostWaiting + 1 // a flush takes a place too
	return &batch{SpanProcessor: sdktrace.NewBatchSpanProcessor(r, sdktrace.WithBatchTimeout(time.Hour), sdktrace.WithMaxQueueSize(queueSize)), exporter: r}
}

// OnEnd implements sdktrace.SpanProcessor. It drops a span before the SDK's queue is full, so that it can count it.
func (b *batch) OnEnd(s sdktrace.ReadOnlySpan) {
	if s.SpanContext().IsSampled() == b.unsampled {
		return
	}
	if b.unsampled {
		s = asSampled{s}
	}
	if n := weight(s); b.exporter.waiting.Add(n) > mostWaiting {
		b.exporter.waiting.Add(-n)
		b.exporter.lost.Add(1)
		return
	}
	b.SpanProcessor.OnEnd(s)
	b.scheduleFlush()
}

func (b *batch) scheduleFlush() {
	if b.flushPending.CompareAndSwap(false, true) {
		time.AfterFunc(sendEvery, b.flush)
	}
}

func (b *batch) flush() {
	_ = b.ForceFlush(context.Background()) // the exporter logs its errors
	b.flushPending.Store(false)
	if b.exporter.waiting.Load() > 0 && !b.isShutDown.Load() { // these spans have ended during the flush
		b.scheduleFlush()
	}
}

// Shutdown implements sdktrace.SpanProcessor.
func (b *batch) Shutdown(ctx context.Context) error {
	b.isShutDown.Store(true)
	return b.SpanProcessor.Shutdown(ctx)
}

// weight returns how many spans this one counts as.
func weight(s sdktrace.ReadOnlySpan) int64 {
	size := 0
	for _, a := range s.Attributes() {
		if genai.IsContent(string(a.Key)) {
			size += len(a.Value.AsString())
		}
	}
	return int64(1 + size/contentPerSpan)
}

// reportingExporter logs how many spans found no place in the queue. It logs once that the server
// refuses spans, and once that they arrive again.
type reportingExporter struct {
	sdktrace.SpanExporter
	to            string
	log           *slog.Logger
	hide          func(string) string
	waiting, lost atomic.Int64
	failed        atomic.Bool
}

// ExportSpans implements sdktrace.SpanExporter. It returns no error, because the SDK would print each.
func (e *reportingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	for len(spans) > 0 {
		count, total := 0, int64(0)
		for ; count < len(spans) && total < mostSent; count++ {
			total += weight(spans[count])
		}
		e.waiting.Add(-total)
		e.send(ctx, spans[:count])
		spans = spans[count:]
	}
	return nil
}

func (e *reportingExporter) send(ctx context.Context, spans []sdktrace.ReadOnlySpan) {
	if lost := e.lost.Swap(0); lost > 0 {
		e.log.Warn("traces are incomplete, because a server takes them too slowly: lower spec.tracing.samplingRate", "lostSpans", lost)
	}
	err := e.SpanExporter.ExportSpans(ctx, e.withoutSecrets(spans))
	if failed := err != nil; e.failed.Swap(failed) != failed {
		if failed {
			e.log.Warn("traces are lost until "+e.to+" accepts them", "error", err)
		} else {
			e.log.Info("traces are sent to " + e.to + " again")
		}
	}
}

// withoutSecrets returns the spans with Options.Hide applied to their errors. No request waits for an exporter.
func (e *reportingExporter) withoutSecrets(spans []sdktrace.ReadOnlySpan) []sdktrace.ReadOnlySpan {
	if e.hide == nil {
		return spans
	}
	spans = slices.Clone(spans)
	for i, span := range spans {
		if status := span.Status(); status.Description != "" {
			status.Description = e.hide(status.Description)
			spans[i] = withStatus{span, status}
		}
	}
	return spans
}

type withStatus struct {
	sdktrace.ReadOnlySpan
	status sdktrace.Status
}

func (s withStatus) Status() sdktrace.Status { return s.status }
