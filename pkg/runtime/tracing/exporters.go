package tracing

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/dapr/kit/logger"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdkresource "go.opentelemetry.io/otel/sdk/resource"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

var (
	httpExporterType = unexported.MadeBy(func(logger.Logger) otlptrace.Client { return otlptracehttp.NewClient() })
	httpClientField  = unexported.Declare[*http.Client]("client", httpExporterType)
)

// batches returns one batch for each place to which the settings send spans. An exporter that
// does not start is only a line in the log, because the app works without traces.
func (t *Tracer) batches(ctx context.Context, spec resource.Tracing, app *sdkresource.Resource) []*batch {
	var all []*batch
	name, _ := app.Set().Value("service.name")
	namespace, _ := app.Set().Value(zipkin.NamespaceTag)
	from := origin{&zipkin.Endpoint{ServiceName: name.AsString()}, namespace.AsString()}
	if spec.Stdout {
		all = append(all, t.newBatch(&zipkinExporter{origin: from, post: t.toLog}, "the log"))
	}
	if address := spec.Zipkin.EndpointAddress; address != "" {
		all = append(all, t.newBatch(&zipkinExporter{origin: from, post: toServer(address), localContent: spec.RecordMessages == nil}, address))
	}
	if address := spec.Zipkin.EndpointAddress; t.mayUseLocalStore(spec) {
		// In a queue of their own, these spans cannot displace those that a user's Zipkin is to get.
		local := t.newBatch(localStoreExporter{&zipkinExporter{origin: from, post: toServer(address)}}, address)
		local.unsampled = true
		all = append(all, local)
	}
	collector, err := t.collector(ctx, spec.Otel)
	if err != nil {
		t.o.Log.Error("traces are not sent to the collector", "error", err)
	}
	if collector != nil {
		all = append(all, t.newBatch(collector, cmp.Or(spec.Otel.EndpointAddress, "the collector")))
	}
	return all
}

// app returns what all spans say about the app.
func (t *Tracer) app() *sdkresource.Resource {
	attributes := []attribute.KeyValue{attribute.String("service.name", t.o.AppID)}
	if !t.o.InCluster && t.o.Namespace != "" {
		attributes = append(attributes, attribute.String(zipkin.NamespaceTag, t.o.Namespace))
	}
	own := sdkresource.NewSchemaless(attributes...)
	merged, err := sdkresource.Merge(own, sdkresource.Environment())
	if err != nil {
		t.o.Log.Warn("OTEL_RESOURCE_ATTRIBUTES has no effect", "error", err)
		return own
	}
	return merged
}

// collector returns the exporter for an OpenTelemetry collector, or nil. Without an address in the
// settings, the exporter reads the standard environment variables.
func (t *Tracer) collector(ctx context.Context, o resource.Otel) (*otlptrace.Exporter, error) {
	address, ofVariables := o.EndpointAddress, t.endpointOfVariables()
	if address == "" && ofVariables == "" {
		return nil, nil //nolint:nilnil // a collector is optional
	}
	if address == "" && !strings.Contains(ofVariables, "://") { // the exporter reads only a URL, but Dapr also takes host:port
		o.EndpointAddress = ofVariables
	}
	headers, err := t.o.Env.Values(ctx, "spec.tracing.otel.headers", o.Headers)
	if err != nil {
		return nil, err
	}
	protocol := cmp.Or(o.Protocol, t.variable("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), t.variable("OTEL_EXPORTER_OTLP_PROTOCOL"))
	if strings.HasPrefix(protocol, "http") {
		if u, err := url.Parse(address); err == nil && u.Host != "" && (u.Path == "" || u.Path == "/") {
			o.EndpointAddress = u.JoinPath("v1/traces").String() // the exporter takes a URL as it is
		}
		return otlptrace.New(ctx, utf8Client{newHTTPClient(options(o, headers, httpOptions))})
	}
	return otlptrace.New(ctx, utf8Client{newGRPCClient(options(o, headers, grpcOptions))})
}

// newHTTPClient returns a client that notices a silent collector. The exporter's option for an HTTP client would
// turn off the environment variables for certificates.
func newHTTPClient(options []otlptracehttp.Option) otlptrace.Client {
	exporter := otlptracehttp.NewClient(options...)
	client := *httpClientField.Of(exporter)
	transport := client.Transport.(*http.Transport).Clone() // all exporters share it
	transport.DialContext = deadpeer.Dial
	client.Transport = transport
	return exporter
}

// newGRPCClient returns a client that notices a silent collector. A dialer would turn off gRPC's support for proxies.
func newGRPCClient(options []otlptracegrpc.Option) otlptrace.Client {
	return otlptracegrpc.NewClient(append(options, otlptracegrpc.WithDialOption(
		// gRPC makes Timeout the socket's limit on unacknowledged data. Collectors refuse frequent pings.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: time.Hour, Timeout: deadpeer.Limit}),
		grpc.WithIdleTimeout(time.Minute),                                // before a load balancer forgets the connection
		grpc.WithUserAgent("OTel OTLP Exporter Go/"+otlptrace.Version()), // these options replace the exporter's own
	))...)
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
