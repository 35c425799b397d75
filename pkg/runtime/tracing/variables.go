package tracing

import (
	"cmp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func (t *Tracer) variable(name string) string {
	if t.o.Env.LookupEnv == nil {
		return ""
	}
	value, _ := t.o.Env.LookupEnv(name)
	return strings.TrimSpace(value)
}

// endpointOfVariables returns the collector that OpenTelemetry's variables name, unless they also turn traces off.
func (t *Tracer) endpointOfVariables() string {
	if strings.EqualFold(t.variable("OTEL_SDK_DISABLED"), "true") || strings.EqualFold(t.variable("OTEL_TRACES_EXPORTER"), "none") {
		return ""
	}
	return cmp.Or(t.variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), t.variable("OTEL_EXPORTER_OTLP_ENDPOINT"))
}

// sampling returns the share of new traces to record, and whether to make spans at all. Without a rate in the
// settings, a collector in the variables turns tracing on, as it does in an app with OpenTelemetry's SDK.
func (t *Tracer) sampling(spec resource.Tracing) (share float64, on bool, err error) {
	if spec.SamplingRate != "" || t.endpointOfVariables() == "" {
		share, err = spec.Share()
		return share, share > 0, err
	}
	switch sampler := strings.ToLower(t.variable("OTEL_TRACES_SAMPLER")); sampler {
	case "", "always_on", "parentbased_always_on":
	case "always_off":
		return 0, false, nil
	case "parentbased_always_off":
		return 0, true, nil
	case "traceidratio", "parentbased_traceidratio":
		share, err = resource.Tracing{SamplingRate: cmp.Or(t.variable("OTEL_TRACES_SAMPLER_ARG"), "1")}.Share()
		if err == nil {
			return share, true, nil
		}
		t.o.Log.Warn("OTEL_TRACES_SAMPLER_ARG has no effect, so all requests are traced", "error", err)
	default:
		t.o.Log.Warn("OTEL_TRACES_SAMPLER has no effect, so all requests are traced: use parentbased_traceidratio", "value", sampler)
	}
	return 1, true, nil
}
