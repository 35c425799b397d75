package resource

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBadMetricRulesAreReportedAndIgnored(t *testing.T) {
	for _, section := range []string{"metric", "metrics"} {
		c, err := LoadConfiguration(nil, configFile(t, "  "+section+`:
    rules:
    - name: dapr_http_server_latency
      labels: [{name: path, regex: {good: "/orders/.+", bad: "(?=x)"}}, {regex: {a: b}}]
    - labels: []
`))
		require.NoError(t, err)
		problems := make(map[string]string)
		for _, w := range c.Warnings {
			problems[w.Field] = w.Message
		}
		require.Len(t, problems, 3)
		rules := "spec." + section + ".rules"
		require.Contains(t, problems[rules+"[0].labels[0].regex"], `the pattern for "bad" is ignored: error parsing regexp`)
		require.Contains(t, problems[rules+"[0].labels[1].name"], "name a label")
		require.Contains(t, problems[rules+"[1].name"], "name a metric")
	}
}
