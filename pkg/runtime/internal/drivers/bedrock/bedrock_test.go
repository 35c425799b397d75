package bedrock_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dapr/components-contrib/conversation"
	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"
	"github.com/tmc/langchaingo/llms"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/drivers/bedrock"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/tokenlimit"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestTheLimitOfARequestReachesTheModel(t *testing.T) {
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
	messages := []llms.MessageContent{llms.TextParts(llms.ChatMessageTypeHuman, "hi")}
	_, err := d.Converse(tokenlimit.With(t.Context(), 17), &conversation.Request{Message: &messages})
	require.NoError(t, err)
	require.Contains(t, <-requests, `"max_tokens":17`)
}
