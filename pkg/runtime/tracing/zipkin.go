package tracing

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// origin is what each span says about the sidecar that has made it.
type origin struct {
	app *zipkin.Endpoint
	// namespace may be "".
	namespace string
}

// zipkinExporter sends spans in Zipkin's format. OpenTelemetry's exporter for Zipkin is deprecated,
// drops links, and writes the names of spans and apps in lower case.
type zipkinExporter struct {
	origin
	// post returns the header of the server's response, if there is one.
	post func(context.Context, []byte) (http.Header, error)
	// localContent says that only the local trace store may get the messages of model calls.
	localContent bool
}

// ExportSpans implements sdktrace.SpanExporter.
func (e *zipkinExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	all := make([]zipkin.Span, len(spans))
	for i, s := range spans {
		all[i] = e.convert(s)
	}
	if e.localContent {
		e.keepContentLocal(ctx, all)
	}
	body, err := json.Marshal(all)
	if err == nil {
		_, err = e.post(ctx, body)
	}
	return err
}

// Shutdown implements sdktrace.SpanExporter.
func (e *zipkinExporter) Shutdown(context.Context) error { return nil }

// convert makes events annotations. Links become annotations too, because the format has none.
func (e *zipkinExporter) convert(s sdktrace.ReadOnlySpan) zipkin.Span {
	out := zipkin.Span{
		TraceID: s.SpanContext().TraceID().String(), ID: s.SpanContext().SpanID().String(), Name: s.Name(),
		Timestamp: s.StartTime().UnixMicro(), Duration: max(s.EndTime().Sub(s.StartTime()).Microseconds(), 1),
		LocalEndpoint: e.app, Tags: tags(s.Attributes()),
	}
	if e.namespace != "" {
		out.Tags[zipkin.NamespaceTag] = e.namespace
	}
	if s.Parent().IsValid() {
		out.ParentID = s.Parent().SpanID().String()
	}
	if s.SpanKind() != trace.SpanKindInternal {
		out.Kind = strings.ToUpper(s.SpanKind().String())
	}
	if s.Status().Code == codes.Error {
		out.Tags[zipkin.ErrorTag] = cmp.Or(s.Status().Description, "true")
	}
	for _, l := range s.Links() {
		name := "link " + l.SpanContext.TraceID().String() + "-" + l.SpanContext.SpanID().String()
		out.Annotations = append(out.Annotations, annotation(s.StartTime(), name, l.Attributes))
	}
	for _, event := range s.Events() {
		out.Annotations = append(out.Annotations, annotation(event.Time, event.Name, event.Attributes))
	}
	return out
}

func tags(attributes []attribute.KeyValue) map[string]string {
	all := make(map[string]string, len(attributes))
	for _, a := range attributes {
		all[string(a.Key)] = a.Value.String()
	}
	return all
}

// annotation returns an annotation such as `retry: {"attempt":"2"}`.
func annotation(at time.Time, name string, attributes []attribute.KeyValue) zipkin.Annotation {
	if len(attributes) > 0 {
		text, _ := json.Marshal(tags(attributes)) // a map of strings cannot fail
		name += ": " + string(text)
	}
	return zipkin.Annotation{Timestamp: at.UnixMicro(), Value: name}
}

// toLog writes spans to the log, which is the standard output.
func (t *Tracer) toLog(_ context.Context, spans []byte) (http.Header, error) {
	t.o.Log.Info(string(spans))
	return http.Header{}, nil
}

func toServer(address string) func(context.Context, []byte) (http.Header, error) {
	client := &http.Client{Timeout: 10 * time.Second}
	return func(ctx context.Context, spans []byte) (http.Header, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(spans))
		if err != nil {
			return nil, err
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := client.Do(req)
		if err != nil {
			return nil, errors.Unwrap(err) // without the URL
		}
		defer resp.Body.Close()
		_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)) // so that the connection can be used again
		if resp.StatusCode > 299 {
			return nil, fmt.Errorf("the server responded with status %s", resp.Status)
		}
		return resp.Header, nil
	}
}
