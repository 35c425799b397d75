package tracing

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
)

// utf8Client replaces invalid UTF-8 in spans, such as in the path of a request. The SDK's clients
// lose the whole batch if one string has some.
type utf8Client struct{ otlptrace.Client }

// UploadTraces implements otlptrace.Client.
func (c utf8Client) UploadTraces(ctx context.Context, all []*tracev1.ResourceSpans) error {
	for _, app := range all {
		repairAttributes(app.GetResource().GetAttributes())
		for _, scope := range app.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				repairSpan(s)
			}
		}
	}
	return c.Client.UploadTraces(ctx, all)
}

func repairSpan(s *tracev1.Span) {
	repair(&s.Name)
	repairAttributes(s.GetAttributes())
	if status := s.GetStatus(); status != nil {
		repair(&status.Message)
	}
	for _, e := range s.GetEvents() {
		repair(&e.Name)
		repairAttributes(e.GetAttributes())
	}
	for _, l := range s.GetLinks() {
		repairAttributes(l.GetAttributes())
	}
}

func repairAttributes(attributes []*commonv1.KeyValue) {
	for _, a := range attributes {
		repair(&a.Key)
		repairValue(a.GetValue())
	}
}

func repairValue(v *commonv1.AnyValue) {
	if text := v.GetBytesValue(); text != nil { // The exporter sends invalid text as bytes, which viewers show in Base64.
		v.Value = &commonv1.AnyValue_StringValue{StringValue: string(text)}
	}
	if s, ok := v.GetValue().(*commonv1.AnyValue_StringValue); ok {
		repair(&s.StringValue)
	}
	for _, element := range v.GetArrayValue().GetValues() {
		repairValue(element)
	}
	repairAttributes(v.GetKvlistValue().GetValues())
}

func repair(text *string) { *text = strings.ToValidUTF8(*text, "\uFFFD") }
