package stores

import (
	"fmt"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// All models call a tool, get its result and response.
func TestModels(t *testing.T) {
	t.Parallel()
	url := servers.Models(t, `{"fixtures":[
		{"match":{"userMessage":"weather","hasToolResult":true},"response":{"content":"It is sunny."}},
		{"match":{"userMessage":"weather"},"response":{"toolCalls":[{"id":"call-1","name":"weather","arguments":"{\"city\":\"Rome\"}"}]}}
	]}`)
	key := "key=any"
	for name, metadata := range map[string][]string{
		"openai": {key, "endpoint=" + url + "/v1"}, "openai, azure": {key, "endpoint=" + url, "apiType=azure", "apiVersion=2025-01-01"},
		"openai, responses": {key, "endpoint=" + url + "/v1", "api=responses", "reasoningEffort=low"},
		"deepseek":          {key, "endpoint=" + url + "/v1"}, "googleai": {key, "endpoint=" + url + "/v1"}, "huggingface": {key, "endpoint=" + url + "/v1"},
		"mistral": {key, "endpoint=" + url + "/v1"}, "ollama": {"endpoint=" + url + "/v1"}, "anthropic": {key, "endpoint=" + url + "/v1"},
		"aws.bedrock": {"endpoint=" + url, "region=us-east-1", "accessKey=any", "secretKey=any", "model=anthropic.claude-3-haiku-20240307-v1:0"},
	} {
		t.Run(name, func(t *testing.T) {
			driver, _, _ := strings.Cut(name, ",")
			spec := component.Spec{Name: "model", Type: "conversation." + driver, Version: "v1", Metadata: map[string]string{}}
			for _, m := range metadata {
				k, v, _ := strings.Cut(m, "=")
				spec.Metadata[k] = v
			}
			b := conversation.New(conversation.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
			require.NoError(t, b.Components().Open(t.Context(), spec))
			defer func() { require.NoError(t, b.Components().Close(t.Context(), "model")) }()
			messages := `{"ofSystem":{"content":[{"text":"Be short."}]}},{"ofUser":{"content":[{"text":"How is the weather in Rome?"}]}}`
			ask := func() *runtimev1.ConversationResultChoices {
				in := &runtimev1.ConversationRequestAlpha2{}
				require.NoError(t, protojson.Unmarshal([]byte(`{"name":"model","inputs":[{"messages":[`+messages+`]}],`+
					`"tools":[{"function":{"name":"weather","description":"The weather","parameters":{"type":"object","properties":{"city":{"type":"string"}}}}}]}`), in))
				out, err := b.Converse(t.Context(), in)
				require.NoError(t, err)
				return out.GetOutputs()[0].GetChoices()[0]
			}
			first := ask()
			require.Equal(t, "tool_calls", first.GetFinishReason())
			calls := first.GetMessage().GetToolCalls()
			require.Len(t, calls, 1)
			require.JSONEq(t, `{"city":"Rome"}`, calls[0].GetFunction().GetArguments())
			messages += fmt.Sprintf(`,{"ofAssistant":{"content":[{"text":"Let me see."}],"toolCalls":[%s]}},{"ofTool":{"toolId":%q,"name":"weather","content":[{"text":"sunny"}]}}`,
				protojson.Format(calls[0]), calls[0].GetId())
			require.Equal(t, "It is sunny.", ask().GetMessage().GetContent())
		})
	}
}
