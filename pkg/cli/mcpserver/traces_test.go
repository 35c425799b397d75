package mcpserver

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/tracetree"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

func TestTheMessagesOfAModelCallKeepTheirOrder(t *testing.T) {
	var input []string
	want := []any{object{"tools", []string{"forecast"}}}
	for i := range 20 {
		input = append(input, fmt.Sprintf(`{"role": "user", "parts": [{"type": "text", "content": "question %d"}]}`, i))
		want = append(want, object{"role", "user", "text", fmt.Sprint("question ", i)})
	}
	want = append(want, object{"role", "assistant", "answer", true, "text", "Take a hat.", "finishReason", "stop"})
	content := tracetree.CallOf(zipkin.Span{Tags: map[string]string{
		"gen_ai.operation.name":   "chat",
		"gen_ai.tool.definitions": `[{"name": "forecast"}]`,
		"gen_ai.input.messages":   "[" + strings.Join(input, ",") + "]",
		"gen_ai.output.messages":  `[{"role": "assistant", "finish_reason": "stop", "parts": [{"type": "text", "content": "Take a hat."}]}]`,
	}}).Read()
	require.NotEmpty(t, content.Earlier)
	wanted, err := json.Marshal(want)
	require.NoError(t, err)
	got, err := json.Marshal(messages(content))
	require.NoError(t, err)
	require.JSONEq(t, string(wanted), string(got))
}
