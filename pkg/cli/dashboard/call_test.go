package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/tracetree"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

func chat(id int, tags ...string) zipkin.Span {
	s := zipkin.Span{ID: fmt.Sprint(id), Timestamp: int64(id), Tags: map[string]string{genai.Operation: genai.Chat}}
	for i := 0; i < len(tags); i += 2 {
		s.Tags[tags[i]] = tags[i+1]
	}
	return s
}

func TestTokensCountOnce(t *testing.T) {
	ofApp := chat(1, genai.InputTokens, "9", genai.OutputTokens, "3")
	ofSidecar := chat(2, genai.InputTokens, "9", genai.OutputTokens, "3", genai.Component, "assistant")
	require.Equal(t, tracetree.Tokens{Known: true, Input: 9, Output: 3}, newTrace([]zipkin.Span{ofApp}).Tokens)
	require.Equal(t, tracetree.Tokens{Known: true, Input: 18, Output: 6}, newTrace([]zipkin.Span{ofApp, ofSidecar, ofSidecar}).Tokens)
}

func TestAPageHasTheMessagesOfTheFirstCallsAndTheChosenOne(t *testing.T) {
	var spans []zipkin.Span
	for i := range 10 {
		spans = append(spans, chat(i, genai.InputMessages, strings.Repeat(".", maxMessagesShown/8)))
	}
	rows := newTrace(spans).Spans
	rows[9].Chosen = true
	readContent(rows)
	require.NotNil(t, rows[7].Content)
	require.Nil(t, rows[8].Content)
	require.Equal(t, spans[9].Tags[genai.InputMessages], rows[9].Content.Latest[0].Items[0].Text(), "what is not JSON is shown as it is")
}

func TestACallSaysWhatIsMissing(t *testing.T) {
	for want, s := range map[string]zipkin.Span{
		"spec.tracing.recordMessages": chat(1, genai.Component, "assistant"),
		"the first 7 messages":        chat(1, genai.InputMessages, "[]", genai.OmittedMessages, "7"),
		"only its latest calls":       chat(1, genai.Component, "assistant", genai.OmittedContent, "true"),
	} {
		require.Contains(t, tracetree.CallOf(s).Read().Note, want)
	}
}

func TestABriefTurnHasNoPartOfAPassword(t *testing.T) {
	turn := tracetree.CallOf(chat(1, genai.ToolResult, "postgres://ann:hunter2hunter2@db/"+strings.Repeat("x", 1000))).Read().Output[0]
	require.Equal(t, "result: postgres://ann:***…", turn.Brief(30))
}

func FuzzReadCall(f *testing.F) {
	for _, seed := range []string{"", "null", `[null]`, `[{"role":"user","parts":[{"type":"tool_call","arguments":"x"},{}]}]`, `[{"role":`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		s := chat(1, genai.SystemInstructions, value, genai.InputMessages, value, genai.ToolDefinitions, value, genai.ToolResult, value, genai.InputTokens, value)
		call := tracetree.CallOf(s)
		require.GreaterOrEqual(t, call.Tokens.Input, 0)
		require.Equal(t, value != "", len(call.Read().Output) == 1)
	})
}
