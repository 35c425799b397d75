package bedrock_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dapr/components-contrib/conversation"
	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"
	"github.com/tmc/langchaingo/llms"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
	"github.com/hyperdapr/dapr/pkg/drivers/conversation/bedrock"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// send returns the request that the model gets.
func send(ctx context.Context, t *testing.T, messages ...llms.MessageContent) string {
	t.Helper()
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	requests := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- string(body)
		io.WriteString(w, `{"content":[{"type":"text","text":"ok"}],"stop_reason":"end_turn"}`)
	}))
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	d := bedrock.New(telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, d.Init(t.Context(), conversation.Metadata{Base: metadata.Base{Properties: map[string]string{
		"endpoint": server.URL, "region": "us-east-1", "accessKey": "any", "secretKey": "any", "model": "anthropic.claude-3-haiku-20240307-v1:0",
	}}}))
	_, err := d.Converse(ctx, &conversation.Request{Message: &messages})
	require.NoError(t, err)
	return <-requests
}

func TestTheLimitOfARequestReachesTheModel(t *testing.T) {
	require.Contains(t, send(modelapi.WithTokenLimit(t.Context(), 17), t, llms.TextParts(llms.ChatMessageTypeHuman, "hi")), `"max_tokens":17`)
}

func TestBlankTextsAreLeftOut(t *testing.T) {
	call := llms.TextParts(llms.ChatMessageTypeAI, "", " \n")
	call.Parts = append(call.Parts, llms.ToolCall{ID: "1", FunctionCall: &llms.FunctionCall{Name: "time"}})
	sent := send(t.Context(), t, llms.TextParts(llms.ChatMessageTypeHuman, " hi ", ""), llms.TextParts(llms.ChatMessageTypeAI, ""),
		llms.TextParts(llms.ChatMessageTypeHuman, "when?"), call)
	require.Contains(t, sent, `"messages":[{"role":"user","content":[{"type":"text","text":" hi "},{"type":"text","text":"when?"}]},`+
		`{"role":"assistant","content":[{"type":"tool_use","id":"1","name":"time","input":{}}]}]`)
	require.Equal(t, llms.TextContent{}, call.Parts[0], "a retry gets the same messages")
}
