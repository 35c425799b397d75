// Package genai has the attributes of OpenTelemetry's semantic conventions for generative AI, and their format of
// messages. Sidecars write them to the spans of model calls and tool calls, and the command line reads them.
package genai

// The attributes of the conventions that more than one package uses.
const (
	Operation     = "gen_ai.operation.name"
	Provider      = "gen_ai.provider.name"
	RequestModel  = "gen_ai.request.model"
	ResponseModel = "gen_ai.response.model"
	InputTokens   = "gen_ai.usage.input_tokens"
	OutputTokens  = "gen_ai.usage.output_tokens"
	// CachedTokens are a part of InputTokens, and ReasoningTokens of OutputTokens.
	CachedTokens    = "gen_ai.usage.cache_read.input_tokens"
	ReasoningTokens = "gen_ai.usage.reasoning.output_tokens"
	ToolName        = "gen_ai.tool.name"
	ErrorType       = "error.type"
)

// The values of Operation.
const (
	Chat        = "chat"
	ExecuteTool = "execute_tool"
)

// OtherError is the ErrorType of an error that has no better one.
const OtherError = "_OTHER"

// ToolError is the ErrorType of a tool's result with isError. The span's error is then content too, or else ToolFailed.
const ToolError = "tool_error"

// ToolFailed is the error of such a span when messages are not recorded.
const ToolFailed = "the tool has returned an error"

// LocalStoreHeader is in the responses of the local trace store, which keeps spans on this machine.
const LocalStoreHeader = "Dapr-Local-Traces"

// The attributes with content: JSON with the text of users, models and tools.
const (
	SystemInstructions = "gen_ai.system_instructions"
	InputMessages      = "gen_ai.input.messages"
	OutputMessages     = "gen_ai.output.messages"
	ToolDefinitions    = "gen_ai.tool.definitions"
	ToolArguments      = "gen_ai.tool.call.arguments"
	ToolResult         = "gen_ai.tool.call.result"
)

// The attributes that the conventions do not have.
const (
	// Component is the name of the conversation component or the MCPServer.
	Component = "dapr.gen_ai.component"
	// Cached is true if the sidecar's cache has responded, so that no model was called.
	Cached = "dapr.gen_ai.cached"
	// Attempts is the number of requests to the model, if there were several.
	Attempts = "dapr.gen_ai.attempts"
	// OmittedMessages is the number of earlier messages that did not fit into InputMessages.
	OmittedMessages = "dapr.gen_ai.omitted_messages"
	// OmittedContent is true if the local trace store has left the span's content out of a large response.
	OmittedContent = "dapr.gen_ai.omitted_content"
)

// MaxContent is the size limit of an attribute with content, in bytes.
const MaxContent = 32 << 10

// IsContent reports whether an attribute has content.
func IsContent(attribute string) bool {
	switch attribute {
	case SystemInstructions, InputMessages, OutputMessages, ToolDefinitions, ToolArguments, ToolResult:
		return true
	}
	return false
}

// HasContent reports whether one of a span's attributes has content.
func HasContent(attributes map[string]string) bool {
	for name := range attributes {
		if IsContent(name) {
			return true
		}
	}
	return false
}
