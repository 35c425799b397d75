package conversation

import (
	"cmp"

	contrib "github.com/dapr/components-contrib/conversation"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/tmc/langchaingo/llms"
	"go.opentelemetry.io/otel/attribute"

	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
)

var roles = map[llms.ChatMessageType]string{
	llms.ChatMessageTypeSystem: "system", llms.ChatMessageTypeHuman: "user", llms.ChatMessageTypeAI: "assistant", llms.ChatMessageTypeTool: "tool",
}

// recordRequest records what the model gets, so personal data is already redacted where the app has asked for that.
func (s *span) recordRequest(req *contrib.Request) {
	hide := s.of.secrets.Text
	messages := make([]genai.Message, len(*req.Message))
	for i, m := range *req.Message {
		messages[i].Role = roles[m.Role]
		for _, part := range m.Parts {
			var p genai.Part
			switch part := part.(type) {
			case llms.TextContent:
				if part.Text == "" {
					continue
				}
				p = genai.Part{Type: genai.TextPart, Content: hide(part.Text)}
			case llms.ToolCall:
				p = s.toolCall(part.ID, part.FunctionCall.Name, part.FunctionCall.Arguments)
			case llms.ToolCallResponse:
				p = genai.Part{Type: genai.ToolResponsePart, ID: s.short(part.ToolCallID), Name: s.short(part.Name), Response: genai.String(hide(part.Content))}
			}
			messages[i].Parts = append(messages[i].Parts, p)
		}
	}
	list, omitted := genai.EncodeMessages(messages, s.contentLimit)
	s.setContent(genai.InputMessages, list)
	if omitted > 0 {
		s.SetAttributes(attribute.Int(genai.OmittedMessages, omitted))
	}
	if req.Tools == nil {
		return
	}
	tools := make([]genai.Tool, len(*req.Tools))
	for i, t := range *req.Tools {
		tools[i] = genai.Tool{Type: t.Type, Name: t.Function.Name, Description: hide(t.Function.Description), Parameters: t.Function.Parameters}
	}
	s.setContent(genai.ToolDefinitions, genai.EncodeTools(tools, s.contentLimit))
}

// recordChoices records what the app gets. If that is scrubbed, the span does not have the personal data in the
// arguments of tool calls either, which only the app needs.
func (s *span) recordChoices(choices []*runtimev1.ConversationResultChoices, scrubbed bool) {
	messages := make([]genai.Message, len(choices))
	for i, c := range choices {
		m := genai.Message{Role: "assistant", FinishReason: cmp.Or(s.short(c.GetFinishReason()), "unknown")}
		if m.FinishReason == "tool_calls" {
			m.FinishReason = "tool_call" // as the schema of the messages spells it
		}
		if text := c.GetMessage().GetContent(); text != "" {
			m.Parts = append(m.Parts, genai.Part{Type: genai.TextPart, Content: s.of.secrets.Text(text)})
		}
		for _, call := range c.GetMessage().GetToolCalls() {
			arguments := call.GetFunction().GetArguments()
			if scrubbed {
				arguments = scrubJSON(arguments)
			}
			m.Parts = append(m.Parts, s.toolCall(call.GetId(), call.GetFunction().GetName(), arguments))
		}
		messages[i] = m
	}
	list, _ := genai.EncodeMessages(messages, s.contentLimit)
	s.setContent(genai.OutputMessages, list)
}

func (s *span) toolCall(id, name, arguments string) genai.Part {
	return genai.Part{Type: genai.ToolCallPart, ID: s.short(id), Name: s.short(name), Arguments: genai.Value(s.of.secrets.Text(arguments))}
}

func (s *span) setContent(name, content string) {
	if content != "" {
		s.SetAttributes(attribute.String(name, content))
	}
}
