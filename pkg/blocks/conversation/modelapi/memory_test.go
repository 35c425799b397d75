package modelapi_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/tmc/langchaingo/llms"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
)

func TestMemory(t *testing.T) {
	var m modelapi.Memory
	call := func(id, arguments string) llms.ToolCall {
		return llms.ToolCall{ID: id, FunctionCall: &llms.FunctionCall{Name: "weather", Arguments: arguments}}
	}
	asked := func(text string) []llms.MessageContent {
		return []llms.MessageContent{llms.TextParts(llms.ChatMessageTypeHuman, text)}
	}
	recall := func(text string, c llms.ToolCall) []byte {
		return m.Recall(append(asked(text), llms.MessageContent{Role: llms.ChatMessageTypeAI, Parts: []llms.ContentPart{c}}))[1]
	}
	m.Keep(asked("Rome?"), []llms.ToolCall{call("1", `{"a":1,"b":"ü"}`)}, []byte("thought"))
	require.Equal(t, "thought", string(recall("Rome?", call("1", `{"b": "\u00fc", "a": 1.0}`))))
	require.Nil(t, recall("Oslo?", call("1", `{"a":1,"b":"ü"}`)), "another conversation")
	require.Nil(t, recall("Rome?", call("2", `{"a":1,"b":"ü"}`)), "another call")
	require.Nil(t, recall("Rome?", call("1", `{"a":2,"b":"ü"}`)), "the app has changed the call")

	keep := func(id, size int) {
		m.Keep(asked("?"), []llms.ToolCall{call(strconv.Itoa(id), "")}, make([]byte, size))
	}
	for id := range 40 {
		keep(id, 1<<20)
		keep(id, 1<<20) // takes no more room
	}
	keep(40, 16<<20)
	for id := range 41 {
		require.Equal(t, id >= 25 && id < 40, recall("?", call(strconv.Itoa(id), "{}")) != nil, id)
	}
}
