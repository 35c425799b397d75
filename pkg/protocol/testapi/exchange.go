package testapi

import (
	"bytes"
	"encoding/json"
	"net/http"
)

// The annotations with which "dapr test" marks its copy of a model, an MCPServer or an HTTPEndpoint. The sidecar posts a
// Question to the URL in AskAnnotation and gets a Response, or it posts each real Exchange to the URL in
// RecordAnnotation. Both need the token in MockTokenHeader. The bodies are gobs, because JSON would change bytes of texts.
const (
	AskAnnotation    = "dapr.io/test-ask"
	RecordAnnotation = "dapr.io/test-record"
	TokenAnnotation  = "dapr.io/test-token"
)

// MaxBody limits a body in an Exchange, in bytes.
const MaxBody = 4 << 20

// Exchange is a call of a real model, MCP server or HTTPEndpoint.
type Exchange struct {
	Question Question
	Response Response
	// Secrets are the values that the resource has from a secret store.
	Secrets []string
	// Lost says why there is no Response, or is empty.
	Lost string
}

// Question is a request for a model, an MCP server or an HTTPEndpoint. Its YAML is part of the format of recordings.
type Question struct {
	// Verb, Method, Query and Header describe a request to an HTTPEndpoint.
	Verb   string      `yaml:"verb,omitempty"`
	Method string      `yaml:"method,omitempty"`
	Query  string      `yaml:"query,omitempty"`
	Header http.Header `yaml:"-"`
	// ListTools asks an MCP server for its tools, and Tool calls one, with the arguments in Body.
	ListTools bool   `yaml:"listTools,omitempty"`
	Tool      string `yaml:"tool,omitempty"`
	Body      string `yaml:"body,omitempty"`

	Prompt `yaml:",inline"`
}

// Prompt is a request for a model. Its JSON is part of the test API.
type Prompt struct {
	Messages        []PromptMessage `json:"messages,omitempty"        yaml:"messages,omitempty"`
	Tools           []Tool          `json:"tools,omitempty"           yaml:"tools,omitempty"`
	ToolChoice      string          `json:"toolChoice,omitempty"      yaml:"toolChoice,omitempty"`
	ResponseFormat  JSON            `json:"responseFormat,omitempty"  yaml:"responseFormat,omitempty"`
	Temperature     float64         `json:"temperature,omitempty"     yaml:"temperature,omitempty"`
	ReasoningEffort string          `json:"reasoningEffort,omitempty" yaml:"reasoningEffort,omitempty"`
}

// PromptMessage is a message of a Prompt.
type PromptMessage struct {
	// Role is system, user, assistant or tool.
	Role      string     `json:"role"                yaml:"role"`
	Content   string     `json:"content"             yaml:"content,omitempty"`
	ToolCalls []ToolCall `json:"toolCalls,omitempty" yaml:"toolCalls,omitempty"`
	// ToolCallID and Name say which call the message of a tool answers.
	ToolCallID string `json:"toolCallId,omitempty" yaml:"toolCallId,omitempty"`
	Name       string `json:"name,omitempty"       yaml:"name,omitempty"`
}

// ToolCall is a model's request to call a tool.
type ToolCall struct {
	ID        string `json:"id,omitempty"        yaml:"id,omitempty"`
	Name      string `json:"name"                yaml:"name"`
	Arguments JSON   `json:"arguments,omitempty" yaml:"arguments,omitempty"`
}

// Tool is a tool that a Prompt offers.
type Tool struct {
	Name        string `json:"name"                  yaml:"name"`
	Description string `json:"description,omitempty" yaml:"description,omitempty"`
	Parameters  JSON   `json:"parameters,omitempty"  yaml:"parameters,omitempty"`
}

// Response is the answer to a Question. Its YAML is part of the format of recordings.
type Response struct {
	// Status is the HTTP status of an HTTPEndpoint, or that of a model's Error if it has one.
	Status  int               `yaml:"status,omitempty"`
	Headers map[string]string `yaml:"headers,omitempty"`
	// Body is the response body of an HTTPEndpoint, or the result of an MCP server.
	Body string `yaml:"body,omitempty"`

	Choices []Choice `yaml:"choices,omitempty"`
	Model   string   `yaml:"model,omitempty"`
	Usage   *Usage   `yaml:"usage,omitempty"`
	// Error is the message with which a model has failed.
	Error string `yaml:"error,omitempty"`
}

// Choice is an answer of a model.
type Choice struct {
	Content      string     `yaml:"content,omitempty"`
	ToolCalls    []ToolCall `yaml:"toolCalls,omitempty"`
	FinishReason string     `yaml:"finishReason,omitempty"`
}

// Usage counts the tokens of a call of a model.
type Usage struct {
	PromptTokens     uint64 `json:"promptTokens"              yaml:"promptTokens"`
	CompletionTokens uint64 `json:"completionTokens"          yaml:"completionTokens"`
	CachedTokens     uint64 `json:"cachedTokens,omitempty"    yaml:"cachedTokens,omitempty"`
	ReasoningTokens  uint64 `json:"reasoningTokens,omitempty" yaml:"reasoningTokens,omitempty"`
}

// JSON is a text that should be a JSON object, although a model may write anything. Within other JSON, an object
// stands for itself, and any other text is a string.
type JSON string

// MarshalJSON implements json.Marshaler.
func (j JSON) MarshalJSON() ([]byte, error) {
	if text := bytes.TrimSpace([]byte(j)); json.Valid(text) && text[0] == '{' {
		return text, nil
	}
	return json.Marshal(string(j))
}

// UnmarshalJSON implements json.Unmarshaler.
func (j *JSON) UnmarshalJSON(data []byte) error {
	if data[0] == '"' || string(data) == "null" {
		return json.Unmarshal(data, (*string)(j))
	}
	*j = JSON(data)
	return nil
}
