package trace

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/tracetree"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

func TestTree(t *testing.T) {
	span := func(id, parent, app, name string, begin, took int64) zipkin.Span {
		return zipkin.Span{TraceID: "ab", ID: id, ParentID: parent, Name: name, Timestamp: begin, Duration: took, LocalEndpoint: &zipkin.Endpoint{ServiceName: app}}
	}
	spans := []zipkin.Span{
		span("1", "0", "web", "buy", 1000, 1_500_000), // its parent is not here
		span("2", "1", "orders", "save\x1b[31m\nrow", 1250, 900),
		span("3", "2", "orders", "publish", 1300, 12_345),
		span("4", "1", "mail", "send", 2000, 5),
		span("5", "5", "odd", "causes itself", 3000, 5),
	}
	spans[3].Tags = map[string]string{zipkin.ErrorTag: "no address"}
	var out strings.Builder
	require.NoError(t, writeTree(&out, spans, tracetree.Title))
	_, lines, _ := strings.Cut(out.String(), "\n")
	require.Equal(t, `   BEGIN  DURATION
     +0s      1.5s  web  buy
  +250µs     900µs    orders  save\x1b[31m\nrow
  +300µs    12.3ms      orders  publish
    +1ms       5µs    mail  send  error: no address
    +2ms       5µs  odd  causes itself
`, lines)
}

func TestACallShowsItsLastMessageAsText(t *testing.T) {
	span := zipkin.Span{TraceID: "ab", ID: "1", Name: "chat m", LocalEndpoint: &zipkin.Endpoint{ServiceName: "agent"}, Tags: map[string]string{
		"gen_ai.operation.name": "chat", "gen_ai.usage.input_tokens": "9", "gen_ai.usage.output_tokens": "3",
		"gen_ai.input.messages":  `[{"role":"system","parts":[]},{"role":"user","parts":[{"type":"text","content":"a\u001b[31m\npassword=hunter2"}]}]`,
		"gen_ai.output.messages": `[{"role":"assistant","parts":[{"type":"tool_call","name":"weather","arguments":{"city":"Rome"}}]}]`,
	}}
	var out strings.Builder
	require.NoError(t, writeTree(&out, []zipkin.Span{span}, tracetree.Title))
	_, lines, _ := strings.Cut(out.String(), "DURATION\n")
	require.Equal(t, `     +0s        0s  agent  chat m  (9 tokens in, 3 out)
                      | user: a\x1b[31m\npassword=***
                      | assistant: Calls weather {"city":"Rome"}
`, lines)
}

func TestATraceIsOneRow(t *testing.T) {
	streams, _, out, _ := iostreams.Test()
	span := zipkin.Span{TraceID: "ab", Name: "real\nfake", LocalEndpoint: &zipkin.Endpoint{ServiceName: "a\rb"}, Tags: map[string]string{zipkin.ErrorTag: "c\nd"}}
	require.NoError(t, write(&traceOptions{Factory: cmdutil.NewFactory(nil, streams)}, [][]zipkin.Span{{span}}))
	require.Regexp(t, `^TIME.*\n.* real\\nfake +a\\rb  c\\nd\n$`, out.String())
}
