package tracing_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestVariablesWithoutAConfiguration(t *testing.T) {
	exports := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { exports <- r.URL.Path + " " + r.Header.Get("Team") }))
	defer server.Close()
	endpoint := "EXPORTER_OTLP_ENDPOINT=" + server.URL
	for name, tt := range map[string]struct {
		variables, rate, parent string
		want                    string // empty if nothing is recorded
	}{
		"no variables":           {},
		"an endpoint":            {variables: endpoint, want: "/v1/traces "},
		"a path and headers":     {variables: endpoint + "/otlp EXPORTER_OTLP_HEADERS=team=a%20b", want: "/otlp/v1/traces a b"},
		"an endpoint for traces": {variables: "EXPORTER_OTLP_TRACES_ENDPOINT=" + server.URL + "/spans", want: "/spans "},
		"no scheme":              {variables: "EXPORTER_OTLP_INSECURE=true EXPORTER_OTLP_ENDPOINT=" + server.Listener.Addr().String(), want: "/v1/traces "},
		"the rate 0":             {variables: endpoint, rate: "0"},
		"the rate comes first":   {variables: endpoint + " TRACES_SAMPLER=always_off", rate: "1", want: "/v1/traces "},
		"a disabled SDK":         {variables: endpoint + " SDK_DISABLED=true"},
		"no exporter":            {variables: endpoint + " TRACES_EXPORTER=none"},
		"never":                  {variables: endpoint + " TRACES_SAMPLER=always_off", parent: caller},
		"a ratio":                {variables: endpoint + " TRACES_SAMPLER=parentbased_traceidratio TRACES_SAMPLER_ARG=0"},
		"the caller decides":     {variables: endpoint + " TRACES_SAMPLER=parentbased_always_off", parent: caller, want: "/v1/traces "},
	} {
		t.Run(name, func(t *testing.T) {
			for _, variable := range strings.Fields("EXPORTER_OTLP_PROTOCOL=http/protobuf EXPORTER_OTLP_ENDPOINT= EXPORTER_OTLP_TRACES_ENDPOINT= " + tt.variables) {
				key, value, _ := strings.Cut(variable, "=")
				t.Setenv("OTEL_"+key, value) // the exporter reads those of the process
			}
			config := resource.NewConfiguration()
			config.Spec.Tracing.SamplingRate = tt.rate
			tracer := tracing.New(tracing.Options{AppID: "shop", Env: resource.Env{LookupEnv: os.LookupEnv}, Log: telemetry.Discard()})
			require.NoError(t, tracer.Apply(t.Context(), &resource.Settings{Configuration: config}))
			defer tracer.Close(t.Context())
			_, _, span := tracer.Start(t.Context(), trace.SpanKindServer, "call", tracing.Link{Parent: tt.parent})
			require.Equal(t, tt.want != "", span.IsRecording())
			span.End()
			if tt.want != "" {
				require.NoError(t, tracer.Close(t.Context())) // sends the batch now, and not after a second
				var got string
				eventually.True(t, func() bool {
					select {
					case got = <-exports:
					default:
					}
					return got != ""
				}, "no spans arrive")
				require.Equal(t, tt.want, got)
			}
		})
	}
}
