package tracing

import (
	"cmp"
	"context"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdkresource "go.opentelemetry.io/otel/sdk/resource"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// exporters returns one exporter for each place to which the settings send spans. An exporter that
// does not start is only a line in the log, because the app works without traces.
func (t *Tracer) exporters(ctx context.Context, spec resource.Tracing) []exporter {
	var all []exporter
	app := t.app()
	name, _ := app.Set().Value("service.name")
	if spec.Stdout {
		all = append(all, &zipkinExporter{name.AsString(), t.toLog})
	}
	if address := spec.Zipkin.EndpointAddress; address != "" {
		all = append(all, t.reporting(address, &zipkinExporter{name.AsString(), toServer(address)}))
	}
	collector, err := t.collector(ctx, spec.Otel, app)
	if err != nil {
		t.o.Log.Error("traces are not sent to the collector", "error", err)
	}
	if collector != nil {
		all = append(all, t.reporting(cmp.Or(spec.Otel.EndpointAddress, "the collector"), collector))
	}
	return all
}

// app returns what all spans say about the app.
func (t *Tracer) app() *sdkresource.Resource {
	name := sdkresource.NewSchemaless(attribute.String("service.name", t.o.AppID))
	merged, err := sdkresource.Merge(name, sdkresource.Environment())
	if err != nil {
		t.o.Log.Warn("OTEL_RESOURCE_ATTRIBUTES has no effect", "error", err)
		return name
	}
	return merged
}

// collector returns the exporter for an OpenTelemetry collector, or nil. Without an address in the
// settings, the exporter reads the standard environment variables.
func (t *Tracer) collector(ctx context.Context, o resource.Otel, app *sdkresource.Resource) (exporter, error) {
	variable := func(name string) string {
		value, _ := t.o.Env.LookupEnv(name)
		return value
	}
	address := o.EndpointAddress
	if address == "" && variable("OTEL_EXPORTER_OTLP_ENDPOINT") == "" && variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") == "" {
		return nil, nil //nolint:nilnil // a collector is optional
	}
	headers, err := t.o.Env.Values(ctx, "spec.tracing.otel.headers", o.Headers)
	if err != nil {
		return nil, err
	}
	protocol := cmp.Or(o.Protocol, variable("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), variable("OTEL_EXPORTER_OTLP_PROTOCOL"))
	if strings.HasPrefix(protocol, "http") {
		if u, err := url.Parse(address); err == nil && u.Host != "" && (u.Path == "" || u.Path == "/") {
			o.EndpointAddress = u.JoinPath("v1/traces").String() // the exporter takes a URL as it is
		}
		return newOTLPExporter(ctx, otlptracehttp.NewClient(options(o, headers, httpOptions)...), app)
	}
	return newOTLPExporter(ctx, otlptracegrpc.NewClient(options(o, headers, grpcOptions)...), app)
}

// otlpOptions are the same options of one of the two exporters.
type otlpOptions[O any] struct {
	endpoint, url func(string) O
	insecure      func() O
	headers       func(map[string]string) O
	timeout       func(time.Duration) O
}

var (
	grpcOptions = otlpOptions[otlptracegrpc.Option]{otlptracegrpc.WithEndpoint, otlptracegrpc.WithEndpointURL, otlptracegrpc.WithInsecure, otlptracegrpc.WithHeaders, otlptracegrpc.WithTimeout}
	httpOptions = otlpOptions[otlptracehttp.Option]{otlptracehttp.WithEndpoint, otlptracehttp.WithEndpointURL, otlptracehttp.WithInsecure, otlptracehttp.WithHeaders, otlptracehttp.WithTimeout}
)

func options[O any](o resource.Otel, headers map[string]string, with otlpOptions[O]) []O {
	var all []O
	switch {
	case strings.Contains(o.EndpointAddress, "://"):
		all = append(all, with.url(o.EndpointAddress))
	case o.EndpointAddress != "":
		all = append(all, with.endpoint(o.EndpointAddress))
		if !o.IsSecure {
			all = append(all, with.insecure())
		}
	}
	if len(headers) > 0 {
		all = append(all, with.headers(headers))
	}
	if o.Timeout > 0 {
		all = append(all, with.timeout(time.Duration(o.Timeout)))
	}
	return all
}

// reportingExporter logs once that spans are lost, and once that they arrive again.
type reportingExporter struct {
	exporter
	tracer *Tracer
	to     string
	failed atomic.Bool
}

func (t *Tracer) reporting(to string, e exporter) exporter {
	return &reportingExporter{exporter: e, tracer: t, to: to}
}

func (e *reportingExporter) send(ctx context.Context, spans []byte) error {
	err := e.exporter.send(ctx, spans)
	if failed := err != nil; e.failed.Swap(failed) != failed {
		if failed {
			e.tracer.o.Log.Warn("traces are lost until "+e.to+" accepts them", "error", err)
		} else {
			e.tracer.o.Log.Info("traces are sent to " + e.to + " again")
		}
	}
	return nil
}
