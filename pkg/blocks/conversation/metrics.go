package conversation

import (
	"cmp"

	contrib "github.com/dapr/components-contrib/conversation"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// opConverse is the operation in the metrics: an index of the names in newMetrics.
const opConverse = 0

func newMetrics(m *telemetry.Metrics, namespace string) *telemetry.ComponentMetrics {
	return telemetry.NewComponentMetrics(m, "conversation", namespace, "converse")
}

// tokenMetrics count the tokens that models report.
type tokenMetrics struct {
	namespace string
	total     *prometheus.CounterVec
	models    telemetry.Label
}

func newTokenMetrics(m *telemetry.Metrics, namespace string) *tokenMetrics {
	t := &tokenMetrics{namespace: namespace, total: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "dapr_component_conversation_tokens_total", Help: "The input and output tokens that models have reported.",
	}, []string{"component", "namespace", "model", "type"})}
	m.MustRegister(t.total)
	return t
}

// count takes the response of one attempt, which may be nil.
func (t *tokenMetrics) count(of about, resp *contrib.Response) {
	if resp == nil || resp.Usage == nil {
		return
	}
	const longestName = 200
	name := cmp.Or(of.secrets.Text(resp.Model), of.model)
	name = t.models.Limit(printable.Head(name, longestName))
	t.total.WithLabelValues(of.component, t.namespace, name, "input").Add(float64(resp.Usage.PromptTokens))
	t.total.WithLabelValues(of.component, t.namespace, name, "output").Add(float64(resp.Usage.CompletionTokens))
}
