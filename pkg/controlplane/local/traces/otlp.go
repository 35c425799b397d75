package traces

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"strings"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// exports is the gRPC service of an OpenTelemetry collector.
type exports struct {
	collectorv1.UnimplementedTraceServiceServer
	store *Store
}

// Export implements the service.
func (e *exports) Export(ctx context.Context, req *collectorv1.ExportTraceServiceRequest) (*collectorv1.ExportTraceServiceResponse, error) {
	switch err := e.store.Add(ctx, fromOTLP(req, hex.EncodeToString)); {
	case disk.IsFull(err):
		return nil, status.Error(codes.ResourceExhausted, err.Error())
	case err != nil:
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	return &collectorv1.ExportTraceServiceResponse{}, nil
}

// fromOTLP returns the spans of a request. id returns an ID as hexadecimal digits.
func fromOTLP(req *collectorv1.ExportTraceServiceRequest, id func([]byte) string) []zipkin.Span {
	var all []zipkin.Span
	for _, r := range req.GetResourceSpans() {
		var service, namespace string
		for _, a := range r.GetResource().GetAttributes() {
			switch a.GetKey() {
			case "service.name":
				service = a.GetValue().GetStringValue()
			case zipkin.NamespaceTag:
				namespace = a.GetValue().GetStringValue()
			}
		}
		for _, scope := range r.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				span := convert(service, s, id)
				if namespace != "" {
					span.Tags[zipkin.NamespaceTag] = namespace
				}
				all = append(all, span)
			}
		}
	}
	return all
}

func convert(service string, s *tracev1.Span, id func([]byte) string) zipkin.Span {
	out := zipkin.Span{
		TraceID: id(s.GetTraceId()), ID: id(s.GetSpanId()), ParentID: id(s.GetParentSpanId()),
		Name: s.GetName(), Timestamp: int64(s.GetStartTimeUnixNano() / 1000), Duration: int64(s.GetEndTimeUnixNano()-s.GetStartTimeUnixNano()) / 1000,
		LocalEndpoint: &zipkin.Endpoint{ServiceName: service}, Tags: make(map[string]string, len(s.GetAttributes())+1),
	}
	if kind := s.GetKind(); kind > tracev1.Span_SPAN_KIND_INTERNAL {
		out.Kind = strings.TrimPrefix(kind.String(), "SPAN_KIND_")
	}
	for _, a := range s.GetAttributes() {
		value := a.GetValue()
		structured := value.GetArrayValue() != nil || value.GetKvlistValue() != nil
		if structured && strings.HasPrefix(a.GetKey(), "gen_ai.") {
			encoded, _ := json.Marshal(plain(value)) // empty for a number that JSON does not have
			out.Tags[a.GetKey()] = string(encoded)
		} else {
			out.Tags[a.GetKey()] = text(value)
		}
	}
	for _, e := range s.GetEvents() {
		out.Annotations = append(out.Annotations, zipkin.Annotation{Timestamp: int64(e.GetTimeUnixNano() / 1000), Value: e.GetName()})
	}
	if s.GetStatus().GetCode() == tracev1.Status_STATUS_CODE_ERROR {
		out.Tags[zipkin.ErrorTag] = cmp.Or(s.GetStatus().GetMessage(), "true")
	}
	return out
}

// text returns an attribute as text. Lists and mappings become JSON.
func text(v *commonv1.AnyValue) string {
	switch value := v.GetValue().(type) {
	case *commonv1.AnyValue_StringValue:
		return value.StringValue
	case *commonv1.AnyValue_BoolValue:
		return strconv.FormatBool(value.BoolValue)
	case *commonv1.AnyValue_IntValue:
		return strconv.FormatInt(value.IntValue, 10)
	case *commonv1.AnyValue_DoubleValue:
		return strconv.FormatFloat(value.DoubleValue, 'g', -1, 64)
	}
	encoded, err := protojson.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(encoded)
}

// plain returns an attribute without the wrappers of OTLP, so that structured messages get the JSON of their schema.
func plain(v *commonv1.AnyValue) any {
	switch value := v.GetValue().(type) {
	case nil:
		return nil
	case *commonv1.AnyValue_BoolValue, *commonv1.AnyValue_IntValue, *commonv1.AnyValue_DoubleValue:
		return json.RawMessage(text(v))
	case *commonv1.AnyValue_ArrayValue:
		list := []any{}
		for _, element := range value.ArrayValue.GetValues() {
			list = append(list, plain(element))
		}
		return list
	case *commonv1.AnyValue_KvlistValue:
		fields := map[string]any{}
		for _, field := range value.KvlistValue.GetValues() {
			fields[field.GetKey()] = plain(field.GetValue())
		}
		return fields
	}
	return text(v)
}
