package conversation

import (
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/conversation"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/tmc/langchaingo/llms"
)

// toolKind is the only kind of tool that the API has.
const toolKind = "function"

// newRequest translates a request of the API into one for a driver.
func newRequest(in *runtimev1.ConversationRequestAlpha2) (*contrib.Request, error) {
	req := &contrib.Request{
		Temperature: in.GetTemperature(), Metadata: in.GetMetadata(), Parameters: in.GetParameters(), ConversationContext: in.GetContextId(),
	}
	var messages []llms.MessageContent
	for _, input := range in.GetInputs() {
		for _, m := range input.GetMessages() {
			message, mistake := newMessage(m, input.GetScrubPii())
			if mistake != "" {
				return nil, errInvalid(in.GetName(), mistake)
			}
			messages = append(messages, message)
		}
	}
	if len(in.GetInputs()) == 0 {
		return nil, errMissingInputs(in.GetName())
	}
	req.Message = &messages
	tools, mistake := newTools(in)
	if mistake != "" {
		return nil, errInvalid(in.GetName(), mistake)
	}
	if len(tools) > 0 {
		req.Tools = &tools
		req.ToolChoice = in.ToolChoice
	}
	if format := in.GetResponseFormat(); format != nil {
		req.ResponseFormatAsJSONSchema = format.AsMap()
	}
	if in.GetPromptCacheRetention() != nil {
		retention := in.GetPromptCacheRetention().AsDuration()
		req.PromptCacheRetention = &retention
	}
	return req, nil
}

// newMessage translates one message. The mistake is empty if there is none.
func newMessage(m *runtimev1.ConversationMessage, scrubbed bool) (message llms.MessageContent, mistake string) {
	text := func(s string) string { return s }
	arguments := text
	if scrubbed {
		text, arguments = scrub, scrubJSON
	}
	parts := func(content []*runtimev1.ConversationMessageContent) []llms.ContentPart {
		all := make([]llms.ContentPart, 0, len(content))
		for _, c := range content {
			all = append(all, llms.TextContent{Text: text(c.GetText())})
		}
		return all
	}
	switch m := m.GetMessageTypes().(type) {
	case *runtimev1.ConversationMessage_OfDeveloper:
		return llms.MessageContent{Role: llms.ChatMessageTypeSystem, Parts: parts(m.OfDeveloper.GetContent())}, ""
	case *runtimev1.ConversationMessage_OfSystem:
		return llms.MessageContent{Role: llms.ChatMessageTypeSystem, Parts: parts(m.OfSystem.GetContent())}, ""
	case *runtimev1.ConversationMessage_OfUser:
		return llms.MessageContent{Role: llms.ChatMessageTypeHuman, Parts: parts(m.OfUser.GetContent())}, ""
	case *runtimev1.ConversationMessage_OfAssistant:
		message = llms.MessageContent{Role: llms.ChatMessageTypeAI, Parts: parts(m.OfAssistant.GetContent())}
		for _, call := range m.OfAssistant.GetToolCalls() {
			function := call.GetFunction()
			if function == nil {
				return message, "tool types cannot be nil: a tool call needs a function"
			}
			message.Parts = append(message.Parts, llms.ToolCall{
				ID: call.GetId(), Type: toolKind, FunctionCall: &llms.FunctionCall{Name: function.GetName(), Arguments: arguments(function.GetArguments())},
			})
		}
		return message, ""
	case *runtimev1.ConversationMessage_OfTool:
		var content []string
		for _, c := range m.OfTool.GetContent() {
			content = append(content, text(c.GetText()))
		}
		return llms.MessageContent{Role: llms.ChatMessageTypeTool, Parts: []llms.ContentPart{llms.ToolCallResponse{
			ToolCallID: m.OfTool.GetToolId(), Name: m.OfTool.GetName(), Content: strings.Join(content, "\n"),
		}}}, ""
	}
	return message, "message type cannot be nil: use ofUser, ofSystem, ofDeveloper, ofAssistant or ofTool"
}

// newTools translates the tools and checks the choice among them.
func newTools(in *runtimev1.ConversationRequestAlpha2) (tools []llms.Tool, mistake string) {
	var names []string
	for _, tool := range in.GetTools() {
		function := tool.GetFunction()
		if function == nil { // a kind of tool that a newer SDK knows
			continue
		}
		parameters := function.GetParameters().AsMap()
		if len(parameters) == 0 {
			parameters = map[string]any{"type": "object", "properties": map[string]any{}} // models refuse a tool without a schema
		}
		names = append(names, function.GetName())
		tools = append(tools, llms.Tool{Type: toolKind, Function: &llms.FunctionDefinition{
			Name: function.GetName(), Description: function.GetDescription(), Parameters: parameters,
		}})
	}
	const allowed = "'auto', 'none', 'required', or a specific tool name matching the tools available to be used"
	switch choice := in.GetToolChoice(); {
	case choice == "" || choice == "auto" || choice == "none":
	case choice == "required" && len(tools) == 0:
		return nil, "tool choice must be " + allowed
	case choice != "required" && len(tools) > 0 && !slices.Contains(names, choice):
		return nil, "tool choice selected was not found. Must be " + allowed
	}
	return tools, ""
}

// isEmpty reports whether a response has neither a text nor a tool call.
func isEmpty(resp *contrib.Response) bool {
	return resp == nil || !slices.ContainsFunc(resp.Outputs, func(o contrib.Result) bool {
		return slices.ContainsFunc(o.Choices, func(c contrib.Choice) bool {
			return c.Message.Content != "" || c.Message.ToolCallRequest != nil && len(*c.Message.ToolCallRequest) > 0
		})
	})
}

// newResponse translates the response of a driver.
func newResponse(resp *contrib.Response, scrubbed bool) *runtimev1.ConversationResponseAlpha2 {
	out := &runtimev1.ConversationResponseAlpha2{}
	if resp == nil {
		return out
	}
	if resp.ConversationContext != "" {
		out.ContextId = &resp.ConversationContext
	}
	for _, output := range resp.Outputs {
		result := &runtimev1.ConversationResultAlpha2{Usage: newUsage(resp.Usage)}
		if resp.Model != "" {
			result.Model = &resp.Model
		}
		for _, c := range output.Choices {
			message := &runtimev1.ConversationResultMessage{Content: c.Message.Content}
			if scrubbed {
				message.Content = scrub(message.Content)
			}
			if c.Message.ToolCallRequest != nil {
				message.ToolCalls = newToolCalls(*c.Message.ToolCallRequest)
			}
			result.Choices = append(result.Choices, &runtimev1.ConversationResultChoices{FinishReason: finishReason(c), Index: c.Index, Message: message})
		}
		out.Outputs = append(out.Outputs, result)
	}
	return out
}

// finishReason returns the model's reason, except that a complete response with tool calls always has "tool_calls".
// Ollama and Gemini may say "stop" then, and agents would end their loop.
func finishReason(c contrib.Choice) string {
	callsTools := c.Message.ToolCallRequest != nil && len(*c.Message.ToolCallRequest) > 0
	if callsTools && slices.Contains([]string{"", "unknown", "stop", "end_turn", "tool_use"}, strings.ToLower(c.FinishReason)) {
		return "tool_calls"
	}
	return c.FinishReason
}

// newToolCalls leaves personal data in the arguments, because the app needs them for the call.
func newToolCalls(calls []llms.ToolCall) []*runtimev1.ConversationToolCalls {
	all := make([]*runtimev1.ConversationToolCalls, 0, len(calls))
	for _, c := range calls {
		call := &runtimev1.ConversationToolCalls{Id: &c.ID}
		if c.FunctionCall != nil {
			call.ToolTypes = &runtimev1.ConversationToolCalls_Function{Function: &runtimev1.ConversationToolCallsOfFunction{
				Name: c.FunctionCall.Name, Arguments: c.FunctionCall.Arguments,
			}}
		}
		all = append(all, call)
	}
	return all
}

func newUsage(u *contrib.Usage) *runtimev1.ConversationResultAlpha2CompletionUsage {
	if u == nil {
		return nil
	}
	usage := &runtimev1.ConversationResultAlpha2CompletionUsage{
		CompletionTokens: u.CompletionTokens, PromptTokens: u.PromptTokens, TotalTokens: u.TotalTokens,
	}
	if d := u.CompletionTokensDetails; d != nil {
		usage.CompletionTokensDetails = &runtimev1.ConversationResultAlpha2CompletionUsageCompletionTokensDetails{
			AcceptedPredictionTokens: d.AcceptedPredictionTokens, AudioTokens: d.AudioTokens, ReasoningTokens: d.ReasoningTokens, RejectedPredictionTokens: d.RejectedPredictionTokens,
		}
	}
	if d := u.PromptTokensDetails; d != nil {
		usage.PromptTokensDetails = &runtimev1.ConversationResultAlpha2CompletionUsagePromptTokensDetails{AudioTokens: d.AudioTokens, CachedTokens: d.CachedTokens}
	}
	return usage
}
