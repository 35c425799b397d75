package conversation_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// scripted is a model whose API gives the responses that the test says.
type scripted struct {
	t                   *testing.T
	block               *conversation.Block
	responses, requests chan string
}

// refused is a response with the status 400.
const refused = `{"error":{"message":"no"}}`

func newScripted(t *testing.T, typ, model string) *scripted {
	t.Helper()
	s := &scripted{t: t, responses: make(chan string, 10), requests: make(chan string, 10)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.requests <- string(body)
		select {
		case response := <-s.responses:
			if response == refused {
				w.WriteHeader(http.StatusBadRequest)
			}
			_, _ = io.WriteString(w, response)
		default:
			http.Error(w, "one request too many", http.StatusInternalServerError)
		}
	}))
	t.Cleanup(server.Close)
	s.block = openModel(t, component.Spec{Name: "model", Type: "conversation." + typ, Version: "v1", Metadata: map[string]string{"key": "any", "model": model, "endpoint": server.URL}})
	return s
}

// ask sends messages with more fields of the request. It returns the result and the last request to the API.
func (s *scripted) ask(messages, more string, responses ...string) (choice *runtimev1.ConversationResultChoices, sent string) {
	s.t.Helper()
	for _, a := range responses {
		s.responses <- a
	}
	out, err := converse(s.t.Context(), s.t, s.block, strings.TrimSuffix(only(messages), "}")+more+"}")
	require.NoError(s.t, err)
	require.Len(s.t, s.requests, len(responses))
	for range responses {
		sent = <-s.requests
	}
	return out.GetOutputs()[0].GetChoices()[0], sent
}

const (
	// toolTurn is what an app appends after the call of a tool. It leaves out the text of the model.
	toolTurn = `,{"ofAssistant":{"toolCalls":[{"id":"c1","function":{"name":"weather","arguments":"{\"city\": \"Rome\"}"}}]}},{"ofTool":{"toolId":"c1","content":[{"text":"sunny"}]}}`

	openAIText    = `{"choices":[{"finish_reason":"stop","message":{"content":"ok"}}]}`
	anthropicText = `{"stop_reason":"end_turn","content":[{"type":"text","text":"ok"}]}`
)

// openAICall is a response that calls a tool, with more fields of the message and of the call.
func openAICall(ofMessage, ofCall string) string {
	return `{"choices":[{"finish_reason":"tool_calls","message":{"tool_calls":[{"id":"c1","type":"function","function":{"name":"weather","arguments":"{\"city\":\"Rome\"}"}` + ofCall + `}]` + ofMessage + `}}]}`
}

func TestDefaultModels(t *testing.T) {
	for _, name := range []string{"ANTHROPIC_MODEL", "OPENAI_MODEL", "MISTRAL_MODEL"} {
		t.Setenv(name, "")
	}
	_, sent := newScripted(t, "openai", "").ask(user("hi"), "", openAIText)
	require.Contains(t, sent, `"model":"gpt-6-luna"`)
	_, sent = newScripted(t, "mistral", "").ask(user("hi"), "", openAIText)
	require.Contains(t, sent, `"model":"ministral-8b-latest"`)
	_, sent = newScripted(t, "anthropic", "").ask(user("hi"), "", anthropicText)
	require.Contains(t, sent, `"model":"claude-sonnet-4-6"`)
	_, sent = newScripted(t, "deepseek", "").ask(user("hi"), "", openAIText)
	require.JSONEq(t, `{"model":"deepseek-flash","messages":[{"role":"user","content":"hi"}],"thinking":{"type":"disabled"}}`, sent)
}

func TestRefusal(t *testing.T) {
	t.Parallel()
	choice, _ := newScripted(t, "openai", "m").ask(user("hi"), "", `{"choices":[{"finish_reason":"stop","message":{"content":null,"refusal":"I cannot help."}}]}`)
	require.Equal(t, "content_filter", choice.GetFinishReason())
	require.Equal(t, "I cannot help.", choice.GetMessage().GetContent())
}

func TestDeepSeek(t *testing.T) {
	t.Parallel()
	s := newScripted(t, "deepseek", "deepseek-v4-pro")
	_, sent := s.ask(user("Rome?"), ","+tools, openAICall(`,"reasoning_content":"I must look."`, ""))
	require.NotContains(t, sent, "thinking")
	_, sent = s.ask(user("Rome?")+toolTurn, ","+tools, openAIText)
	require.Contains(t, sent, `"reasoning_content":"I must look."`)
	_, sent = s.ask(user("Oslo?")+toolTurn, ","+tools, openAIText)
	require.Contains(t, sent, `"reasoning_content":""`, "the thoughts are not known")

	for choice, thinks := range map[string]bool{"auto": true, "none": true, "required": false, "weather": false} {
		_, sent = s.ask(user("hi"), ","+tools+`,"toolChoice":"`+choice+`"`, openAIText)
		require.Equal(t, thinks, !strings.Contains(sent, `"thinking":{"type":"disabled"}`), choice)
	}
	_, sent = s.ask(user("hi"), `,"responseFormat":{"type":"object","name":"place","required":["city"]}`, openAIText)
	require.Contains(t, sent, `"response_format":{"type":"json_object"}`)
	require.Contains(t, sent, `JSON schema: {\"required\":[\"city\"],\"type\":\"object\"}"},{"role":"user"`)
}

func TestThoughtSignatures(t *testing.T) {
	t.Parallel()
	const signature = `,"extra_content":{"google":{"thought_signature":"CrIC+/="}}`
	for _, tt := range []struct {
		typ, model string
		substitute bool
	}{{"googleai", "gemini-3-flash-preview", true}, {"googleai", "gemini-2.5-flash", false}, {"openai", "m", false}} {
		s := newScripted(t, tt.typ, tt.model)
		s.ask(user("Rome?"), ","+tools, openAICall("", signature))
		_, sent := s.ask(user("Rome?")+toolTurn, ","+tools, openAIText)
		require.Contains(t, sent, signature)
		require.NotContains(t, sent, "reasoning_content")
		_, sent = s.ask(user("Oslo?")+toolTurn, ","+tools, openAIText)
		require.NotContains(t, sent, signature)
		require.Equal(t, tt.substitute, strings.Contains(sent, `"thought_signature":"skip_thought_signature_validator"`), tt.model)
	}
}

func TestThinkingBlocks(t *testing.T) {
	t.Parallel()
	const content = `[{"type":"thinking","thinking":"","signature":"Eo8B"},{"type":"text","text":"Let me see."},{"type":"redacted_thinking","data":"Emw="},` +
		`{"type":"tool_use","id":"c1","name":"weather","input":{"city":"Rome"}}]`
	s := newScripted(t, "anthropic", "m")
	choice, _ := s.ask(user("Rome?"), ","+tools, `{"stop_reason":"tool_use","content":`+content+`}`)
	require.Equal(t, "Let me see.", choice.GetMessage().GetContent())
	_, sent := s.ask(user("Rome?")+toolTurn, ","+tools, anthropicText)
	require.Contains(t, sent, `{"role":"assistant","content":`+content+`}`)

	_, sent = s.ask(user("Rome?")+toolTurn, ","+tools, refused, anthropicText)
	require.NotContains(t, sent, "thinking", "the API has refused them")
	_, sent = s.ask(user("Rome?")+toolTurn+`,{"ofAssistant":{"content":[{"text":"ok"}]}},`+user("Oslo?"), ","+tools, anthropicText)
	require.NotContains(t, sent, "thinking", "the tool loop has ended")
}

func TestAnswersThatAreTooLong(t *testing.T) {
	t.Parallel()
	s := newScripted(t, "anthropic", "m")
	choice, _ := s.ask(user("hi"), `,"responseFormat":{"type":"object","properties":{"city":{"type":"string"}}}`, `{"stop_reason":"max_tokens","content":[{"type":"text","text":"{\"ci"}]}`)
	require.Equal(t, "length", choice.GetFinishReason())
	choice, _ = s.ask(user("hi"), ","+tools, `{"stop_reason":"max_tokens","content":[{"type":"tool_use","id":"c1","name":"weather","input":{}}]}`)
	require.Equal(t, "length", choice.GetFinishReason())
	require.Empty(t, choice.GetMessage().GetToolCalls(), "the arguments are incomplete")
}

func TestSchemasForAnthropic(t *testing.T) {
	t.Parallel()
	s := newScripted(t, "anthropic", "m")
	_, sent := s.ask(user("hi"), `,"responseFormat":{"type":"object","required":["minimum"],"$defs":{"day":{"type":["object","null"],"properties":{"at":{"type":"string","format":"date"}}}},"properties":{
		"minimum":{"type":"integer","description":"Degrees","minimum":1},"days":{"type":"array","items":{"oneOf":[{"$ref":"#/$defs/day"},{"type":"string","format":"color"}]}}}}`, anthropicText)
	require.JSONEq(t, `{"model":"m","max_tokens":4096,"messages":[{"role":"user","content":[{"type":"text","text":"hi"}]}],"output_config":{"format":{"type":"json_schema","schema":{
		"type":"object","required":["minimum"],"additionalProperties":false,
		"$defs":{"day":{"type":["object","null"],"additionalProperties":false,"properties":{"at":{"type":"string","format":"date"}}}},
		"properties":{"minimum":{"type":"integer","description":"Degrees {\"minimum\":1}"},
			"days":{"type":"array","items":{"anyOf":[{"$ref":"#/$defs/day"},{"type":"string","description":"{\"format\":\"color\"}"}]}}}}}}}`, sent)

	for schema, responses := range map[string][]string{
		`{"allOf":[{"properties":{"a":{"type":"string"}}},{"properties":{"b":{"type":"string"}}}]}`: {anthropicText},
		`{"type":"object"}`:                       {anthropicText},
		`{"type":"object","properties":{"a":{}}}`: {anthropicText},
		`{"type":"object","properties":{"a":{"type":"string"}},"additionalProperties":{"type":"string"}}`: {anthropicText},
		`{"type":"object","properties":{"next":{"$ref":"#"}}}`:                                            {refused, anthropicText},
	} {
		_, sent = s.ask(user("hi"), `,"responseFormat":`+schema, responses...)
		require.NotContains(t, sent, "output_config", schema)
		require.Regexp(t, `"system":"[^"]+ JSON schema: {`, sent, schema)
	}
}
