package conversation_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/drivers/conversation/modeltest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing/spantest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// traced sends requests to a model, and returns their spans and the metrics.
func traced(t *testing.T, spec component.Spec, recordMessages bool, requests ...string) (spans []zipkin.Span, metrics string) {
	t.Helper()
	ctx, tracer, finish := spantest.Start(t, recordMessages)
	m := telemetry.NewMetrics("shop")
	b := conversation.New(conversation.Options{Tracer: tracer, Log: telemetry.Discard(), Metrics: m})
	require.NoError(t, b.Components().Open(ctx, spec))
	defer b.Components().Close(context.WithoutCancel(ctx), spec.Name)
	for _, request := range requests {
		_, _ = converse(ctx, t, b, request) // the span has the error
	}
	page := httptest.NewRecorder()
	m.Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	spans = finish()
	require.Len(t, spans, len(requests))
	return spans, page.Body.String()
}

func TestSpanOfACall(t *testing.T) {
	t.Parallel()
	server := modeltest.New(t)
	spec := models(server.URL)["openai"]
	spec.Metadata["cacheTTL"] = "1h"
	request := `{"temperature":0.5,"inputs":[{"messages":[{"ofSystem":{"content":[{"text":"Be short."}]}},` + user("Weather?") + `]}],` + tools + `}`
	results := only(user("Weather?") + `,{"ofAssistant":{"toolCalls":[{"id":"1","function":{"name":"weather","arguments":"{\"city\":\"Rome\"}"}}]}},` +
		`{"ofTool":{"toolId":"1","name":"weather","content":[{"text":"sunny"}]}}`)
	spans, metrics := traced(t, spec, true, request, request, results)

	first := spans[0]
	require.Equal(t, []string{"chat parrot-1", "CLIENT", spantest.Parent}, []string{first.Name, first.Kind, first.ParentID})
	require.Subset(t, first.Tags, map[string]string{
		"gen_ai.operation.name": "chat", "gen_ai.provider.name": "openai", "gen_ai.request.model": "parrot-1", "gen_ai.response.model": "parrot-1-2026-01-01",
		"gen_ai.request.temperature": "0.5", "gen_ai.response.finish_reasons": `["tool_calls"]`, "server.address": "127.0.0.1",
		"gen_ai.usage.input_tokens": "9", "gen_ai.usage.output_tokens": "3", "gen_ai.usage.cache_read.input_tokens": "4",
		"gen_ai.input.messages": `[{"role":"system","parts":[{"type":"text","content":"Be short."}]},{"role":"user","parts":[{"type":"text","content":"Weather?"}]}]`,
	})
	require.Regexp(t, `^\[{"role":"assistant","parts":\[{"type":"tool_call","id":".+","name":"weather","arguments":{"city":"Rome"}}\],"finish_reason":"tool_call"}\]$`, first.Tags["gen_ai.output.messages"])
	require.Contains(t, first.Tags["gen_ai.tool.definitions"], `{"type":"function","name":"weather","parameters":{`)

	cached := spans[1].Tags
	require.Equal(t, "true", cached["dapr.gen_ai.cached"])
	require.Equal(t, first.Tags["gen_ai.output.messages"], cached["gen_ai.output.messages"])
	require.NotContains(t, cached, "gen_ai.usage.input_tokens")

	require.Contains(t, spans[2].Tags["gen_ai.input.messages"], `{"role":"tool","parts":[{"type":"tool_call_response","id":"1","name":"weather","response":"sunny"}]}`)
	const series = `dapr_component_conversation_tokens_total{app_id="shop",component="model",model="parrot-1-2026-01-01",namespace="",type=%q} %d` + "\n"
	require.Contains(t, metrics, fmt.Sprintf(series, "input", 18))
	require.Contains(t, metrics, fmt.Sprintf(series, "output", 6))
}

func TestWhatASpanLeavesOut(t *testing.T) {
	t.Parallel()
	spec := models(modeltest.New(t).URL)["anthropic"]
	spans, _ := traced(t, spec, false, `{"inputs":[{"messages":[`+user("Weather?")+`]}],`+tools+`}`)
	require.Equal(t, "9", spans[0].Tags["gen_ai.usage.input_tokens"])
	require.NotRegexp(t, "(?i)weather|Rome", fmt.Sprint(spans))

	spans, _ = traced(t, spec, true,
		`{"inputs":[{"scrubPii":true,"messages":[`+user("I am ann@example.com with "+modeltest.Key)+`]}]}`,
		only(strings.Repeat(user(strings.Repeat("word ", 200))+",", 100)+user("the last one")))
	require.Contains(t, spans[0].Tags["gen_ai.input.messages"], "I am <EMAIL_ADDRESS> with ***")
	require.NotRegexp(t, "ann@|"+modeltest.Key, fmt.Sprint(spans))
	require.Regexp(t, `^\[{"role".*the last one"}\]}\]$`, spans[1].Tags["gen_ai.input.messages"])
	require.NotEmpty(t, spans[1].Tags["dapr.gen_ai.omitted_messages"])

	calling := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"choices":[{"message":{"content":"To bob@example.com","tool_calls":[{"id":"1","function":{"name":"mail","arguments":"{\"to\":\"bob@example.com\"}"}}]}}]}`)
	}))
	defer calling.Close()
	spans, _ = traced(t, models(calling.URL)["openai"], true, `{"scrubPii":true,"inputs":[{"messages":[`+user("Write")+`]}]}`)
	require.Regexp(t, `To <EMAIL_ADDRESS>.*{"to":"<EMAIL_ADDRESS>"}`, spans[0].Tags["gen_ai.output.messages"])
}

func TestSpanOfAFailedCall(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":{"message":"No credit for `+modeltest.Key+`"}}`, http.StatusTooManyRequests)
	}))
	defer server.Close()
	spans, metrics := traced(t, models(server.URL)["openai"], true, only(user("hello")))
	require.Equal(t, "429", spans[0].Tags["error.type"])
	require.Contains(t, spans[0].Tags["error"], "No credit for ***")
	require.Contains(t, spans[0].Tags["gen_ai.input.messages"], "hello")
	require.NotContains(t, fmt.Sprint(spans), modeltest.Key)
	require.NotContains(t, metrics, "tokens_total")
}
