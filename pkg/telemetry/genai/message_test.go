package genai_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
)

func said(text string) genai.Message {
	return genai.Message{Role: "user", Parts: []genai.Part{{Type: genai.TextPart, Content: text}}}
}

func encode(t *testing.T, messages ...genai.Message) (kept []genai.Message, omitted int) {
	t.Helper()
	list, omitted := genai.EncodeMessages(messages, genai.MaxContent)
	require.LessOrEqual(t, len(list), genai.MaxContent)
	require.NoError(t, json.Unmarshal([]byte(list), &kept))
	require.Len(t, kept, len(messages)-omitted)
	return kept, omitted
}

func TestMessagesThatFitAreWhole(t *testing.T) {
	messages := []genai.Message{said(strings.Repeat("<", 30_000)), said("why?")}
	kept, _ := encode(t, messages...)
	require.Equal(t, messages, kept)
}

func TestTheLatestMessagesAreKept(t *testing.T) {
	var messages []genai.Message
	for i := range 5000 {
		messages = append(messages, said(fmt.Sprint("message ", i)))
	}
	kept, omitted := encode(t, messages...)
	require.Greater(t, len(kept), 400)
	require.Equal(t, messages[omitted:], kept)
}

func TestALongMessageLeavesRoomForOthers(t *testing.T) {
	page := genai.Message{Role: "tool", Parts: []genai.Part{{Type: genai.ToolResponsePart, Response: genai.String(strings.Repeat("€\n", 1<<18))}}}
	kept, omitted := encode(t, said("Be short."), said(strings.Repeat("x", 1<<20)), page)
	require.Zero(t, omitted)
	require.Equal(t, said("Be short."), kept[0])
	require.Regexp(t, `^x{1000}x+…\[truncated\]$`, kept[1].Parts[0].Content)
	require.Regexp(t, `^"(€\\n){1000}.*…\[truncated\]"$`, string(kept[2].Parts[0].Response))
}

func TestManyToolsKeepTheirNames(t *testing.T) {
	tools := []genai.Tool{{Type: "function", Name: "weather", Description: strings.Repeat("x", 100)}}
	require.Contains(t, genai.EncodeTools(tools, 200), `"description"`)
	require.JSONEq(t, `[{"type":"function","name":"weather"}]`, genai.EncodeTools(tools, 100))
	require.Empty(t, genai.EncodeTools(tools, 10))
}

func FuzzEncode(f *testing.F) {
	for _, text := range []string{"", `{"a":1}`, "{\xff", "\"\xff\"", strings.Repeat("\x00€", 500), `"` + strings.Repeat(`\u0041`, 500) + `"`} {
		f.Add(text, uint16(10))
		f.Add(text, uint16(700))
	}
	f.Add(strings.Repeat("\x05", 58), uint16(808)) // the last message fits, but not into half of the limit
	f.Fuzz(func(t *testing.T, text string, limit uint16) {
		call := genai.Message{Parts: []genai.Part{{Type: genai.ToolCallPart, Arguments: genai.Value(text)}}}
		list, _ := genai.EncodeMessages([]genai.Message{said(text), call}, int(limit))
		for _, encoded := range []string{list, genai.EncodeValue(text, int(limit))} {
			require.LessOrEqual(t, len(encoded), int(limit))
			require.True(t, encoded == "" && limit < 700 || json.Valid([]byte(encoded)), encoded)
		}
	})
}
