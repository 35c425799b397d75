// Package modeltest has a stand-in for the web APIs of language models. It refuses what the real
// APIs refuse.
package modeltest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

const (
	// Key is the only key that the server knows.
	Key = "sk-very-secret"
	// Model is a model that does not reason.
	Model = "parrot-1"
	// Reasoner is a model that reasons unless its effort is "none". While it does, it takes no temperature, and no
	// tools in the chat API of OpenAI.
	Reasoner = "parrot-reasoner"
	// OnlyResponses is a Reasoner that the chat API of OpenAI does not have.
	OnlyResponses = "parrot-pro"
)

// Texts of the last message that the server responds in its own way. It repeats all others.
const (
	// Wait makes the server wait until the caller leaves.
	Wait = "wait"
	// Endless makes the server respond without an end.
	Endless = "endless"
	// Fail makes the server respond with the status 503.
	Fail = "fail"
	// FailLate makes the server respond with the status 200 and the error "out of credits", as gateways do.
	FailLate = "fail late"
	// Finish, followed by a finish reason, makes the server give that reason.
	Finish = "finish with "
)

// Server has the two APIs of OpenAI at /v1 and that of Anthropic at /anthropic/v1. It calls the first
// tool if there is one and has no result yet.
type Server struct {
	URL string
	// Left gets a value when the caller of Wait has left.
	Left chan struct{}
	// Requests gets the body of each valid request, before the response. The server does not wait for a
	// reader.
	Requests chan string
}

// New starts a server, which the test stops.
func New(tb testing.TB) *Server {
	tb.Helper()
	s := &Server{Left: make(chan struct{}, 10), Requests: make(chan string, 100)}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/chat/completions", s.openAI)
	mux.HandleFunc("POST /v1/responses", s.responses)
	mux.HandleFunc("POST /azure/openai/deployments/{model}/chat/completions", s.openAI)
	mux.HandleFunc("POST /azure/openai/v1/responses", s.responses)
	mux.HandleFunc("POST /anthropic/v1/messages", s.anthropic)
	mux.HandleFunc("POST /moved/", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "/v1/chat/completions", http.StatusTemporaryRedirect)
	})
	server := httptest.NewServer(mux)
	tb.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// refuse responds with an error in the form that both APIs share.
func refuse(w http.ResponseWriter, status int, format string, args ...any) {
	refuseField(w, status, "", fmt.Sprintf(format, args...))
}

// refuseField responds with an error about a field of the request. Only OpenAI names one.
func refuseField(w http.ResponseWriter, status int, field, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{"type": "error", "error": map[string]any{"type": "invalid_request_error", "param": field, "message": message}})
}

// refusesModel responds for a model that OpenAI does not have, or that does not take the request's temperature.
func refusesModel(w http.ResponseWriter, model string, temperatureWithReasoning bool) bool {
	switch {
	case model != Model && model != Reasoner && model != OnlyResponses:
		refuse(w, http.StatusNotFound, "The model `%s` does not exist or you do not have access to it.", model)
	case model != Model && temperatureWithReasoning:
		refuseField(w, http.StatusBadRequest, "temperature", "This parameter is not supported with this model.")
	default:
		return false
	}
	return true
}

func askedReason(text string) (reason string, asked bool) { return strings.CutPrefix(text, Finish) }

func openAIKey(r *http.Request) string {
	hasVersion := r.URL.Query().Get("api-version") != "" || strings.Contains(r.URL.Path, "/v1/")
	if strings.HasPrefix(r.URL.Path, "/azure/") && hasVersion {
		return r.Header.Get("Api-Key")
	}
	return strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
}

// accept decodes a request. It returns false if it has responded already.
func (s *Server) accept(w http.ResponseWriter, r *http.Request, key string, request any) (body string, ok bool) {
	text, _ := io.ReadAll(r.Body)
	decoder := json.NewDecoder(strings.NewReader(string(text)))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(request)
	switch {
	case key != Key:
		refuse(w, http.StatusUnauthorized, "Incorrect API key provided: %s.", key)
	case r.Header.Get("Content-Type") != "application/json":
		refuse(w, http.StatusUnsupportedMediaType, "want application/json")
	case err != nil:
		refuse(w, http.StatusBadRequest, "%v", err)
	default:
		return string(text), true
	}
	return "", false
}

// special responds to the texts above. It returns false for others.
func (s *Server) special(w http.ResponseWriter, r *http.Request, text string) bool {
	switch text {
	case Wait:
		<-r.Context().Done()
		s.Left <- struct{}{}
	case Endless:
		for r.Context().Err() == nil {
			_, _ = io.WriteString(w, strings.Repeat(" ", 1<<20))
		}
	case Fail:
		refuse(w, http.StatusServiceUnavailable, "The engine is currently overloaded")
	case FailLate:
		refuse(w, http.StatusOK, "out of credits")
	default:
		return false
	}
	return true
}

func (s *Server) note(body string) {
	select {
	case s.Requests <- body:
	default:
	}
}

type schema struct {
	Type       string         `json:"type"`
	Properties map[string]any `json:"properties"`
	Required   []string       `json:"required"`
}

type openAIRequest struct {
	Model    string `json:"model"`
	Messages []struct {
		Role      string  `json:"role"`
		Content   *string `json:"content"`
		ToolCalls []struct {
			ID       string `json:"id"`
			Type     string `json:"type"`
			Function struct {
				Name      string `json:"name"`
				Arguments string `json:"arguments"`
			} `json:"function"`
		} `json:"tool_calls"`
		ToolCallID string `json:"tool_call_id"`
	} `json:"messages"`
	Temperature         *float64 `json:"temperature"`
	MaxTokens           int      `json:"max_tokens"`
	MaxCompletionTokens int      `json:"max_completion_tokens"`
	Tools               []struct {
		Type     string `json:"type"`
		Function struct {
			Name        string  `json:"name"`
			Description string  `json:"description"`
			Parameters  *schema `json:"parameters"`
		} `json:"function"`
	} `json:"tools"`
	ToolChoice     json.RawMessage `json:"tool_choice"`
	ResponseFormat *struct {
		Type       string `json:"type"`
		JSONSchema struct {
			Name   string `json:"name"`
			Strict bool   `json:"strict"`
			Schema any    `json:"schema"`
		} `json:"json_schema"`
	} `json:"response_format"`
	PromptCacheRetention string `json:"prompt_cache_retention"`
	ReasoningEffort      string `json:"reasoning_effort"`
}

// mistake returns what the API refuses.
func (r *openAIRequest) mistake() string {
	if f := r.ResponseFormat; f != nil && (f.Type != "json_schema" || f.JSONSchema.Name == "" || f.JSONSchema.Schema == nil) {
		return "Missing required parameter: 'response_format.json_schema'."
	}
	if r.PromptCacheRetention != "" && r.PromptCacheRetention != "24h" {
		return "Invalid value for 'prompt_cache_retention'."
	}
	return cmp.Or(r.mistakeInMessages(), r.mistakeInTools())
}

func (r *openAIRequest) mistakeInMessages() string {
	if len(r.Messages) == 0 {
		return "Invalid 'messages': empty array."
	}
	open := []string{} // calls without a result
	for i, m := range r.Messages {
		switch {
		case m.Role == "tool" && !slices.Contains(open, m.ToolCallID):
			return "messages with role 'tool' must be a response to a preceding message with 'tool_calls'"
		case m.Role == "tool":
			open = slices.DeleteFunc(open, func(id string) bool { return id == m.ToolCallID })
		case len(open) > 0:
			return "an assistant message with 'tool_calls' must be followed by tool messages responding to each 'tool_call_id'"
		case m.Content == nil && len(m.ToolCalls) == 0:
			return fmt.Sprintf("Invalid value for 'content' of messages[%d]: expected a string, got null.", i)
		case !slices.Contains([]string{"system", "developer", "user", "assistant"}, m.Role):
			return "Invalid value: '" + m.Role + "'. Supported values are: 'system', 'assistant', 'user', 'function', 'tool', and 'developer'."
		}
		for _, c := range m.ToolCalls {
			if c.Type != "function" || c.ID == "" || c.Function.Name == "" {
				return "Missing required parameter in 'tool_calls'."
			}
			open = append(open, c.ID)
		}
	}
	return ""
}

func (r *openAIRequest) mistakeInTools() string {
	names := []string{}
	for _, t := range r.Tools {
		if t.Type != "function" || t.Function.Parameters == nil || t.Function.Parameters.Type != "object" {
			return "Invalid schema for function '" + t.Function.Name + "'"
		}
		names = append(names, t.Function.Name)
	}
	var choice string
	var named struct {
		Type     string
		Function struct{ Name string }
	}
	switch {
	case r.ToolChoice == nil:
	case len(r.Tools) == 0:
		return "'tool_choice' is only allowed when 'tools' are specified."
	case json.Unmarshal(r.ToolChoice, &choice) == nil:
		if !slices.Contains([]string{"none", "auto", "required"}, choice) {
			return "Invalid value: '" + choice + "'. Supported values are: 'none', 'auto', and 'required'."
		}
	case json.Unmarshal(r.ToolChoice, &named) != nil || named.Type != "function" || !slices.Contains(names, named.Function.Name):
		return "Invalid value for 'tool_choice'."
	}
	return ""
}

func (s *Server) openAI(w http.ResponseWriter, r *http.Request) {
	var in openAIRequest
	body, ok := s.accept(w, r, openAIKey(r), &in)
	switch {
	case !ok:
		return
	case in.Model == OnlyResponses:
		refuseField(w, http.StatusNotFound, "model", "This model is only supported in v1/responses and not in v1/chat/completions.")
		return
	case refusesModel(w, in.Model, in.Temperature != nil && in.ReasoningEffort != "none"):
		return
	case in.Model == Reasoner && len(in.Tools) > 0 && in.ReasoningEffort != "none":
		refuseField(w, http.StatusBadRequest, "reasoning_effort", "Function tools with reasoning_effort are not supported in /v1/chat/completions.")
		return
	}
	if mistake := in.mistake(); mistake != "" {
		refuse(w, http.StatusBadRequest, "%s", mistake)
		return
	}
	last := in.Messages[len(in.Messages)-1]
	text := ""
	if last.Content != nil {
		text = *last.Content
	}
	s.note(body)
	if s.special(w, r, text) {
		return
	}
	message, reason := map[string]any{"role": "assistant", "content": "You said: " + text, "refusal": nil}, "stop"
	if len(in.Tools) > 0 && last.Role != "tool" && string(in.ToolChoice) != `"none"` {
		message["content"], reason = nil, "tool_calls"
		message["tool_calls"] = []any{map[string]any{"id": "call_1", "type": "function", "function": map[string]any{"name": in.Tools[0].Function.Name, "arguments": `{"city":"Rome"}`}}}
	}
	if own, asked := askedReason(text); asked {
		reason = own
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{
		"id": "chatcmpl-1", "object": "chat.completion", "created": 1, "model": Model + "-2026-01-01",
		"choices": []any{map[string]any{"index": 0, "message": message, "logprobs": nil, "finish_reason": reason}},
		"usage": map[string]any{
			"prompt_tokens": 9, "completion_tokens": 3, "total_tokens": 12, "prompt_tokens_details": map[string]any{"cached_tokens": 4, "audio_tokens": 0},
			"completion_tokens_details": map[string]any{"reasoning_tokens": 1, "audio_tokens": 0, "accepted_prediction_tokens": 0, "rejected_prediction_tokens": 0},
		},
	})
}

type anthropicRequest struct {
	Model     string `json:"model"`
	MaxTokens int    `json:"max_tokens"`
	System    string `json:"system"`
	Messages  []struct {
		Role    string `json:"role"`
		Content []struct {
			Type      string          `json:"type"`
			Text      string          `json:"text"`
			ID        string          `json:"id"`
			Name      string          `json:"name"`
			Input     *map[string]any `json:"input"`
			ToolUseID string          `json:"tool_use_id"`
			Content   string          `json:"content"`
		} `json:"content"`
	} `json:"messages"`
	Temperature *float64 `json:"temperature"`
	Tools       []struct {
		Name        string  `json:"name"`
		Description string  `json:"description"`
		InputSchema *schema `json:"input_schema"`
	} `json:"tools"`
	ToolChoice *struct {
		Type string `json:"type"`
		Name string `json:"name"`
	} `json:"tool_choice"`
	Thinking struct {
		Type string `json:"type"`
	} `json:"thinking"`
	OutputConfig struct {
		Effort string `json:"effort"`
		Format *struct {
			Type   string         `json:"type"`
			Schema map[string]any `json:"schema"`
		} `json:"format"`
	} `json:"output_config"`
}

// mistake returns what the API refuses.
func (r *anthropicRequest) mistake() string {
	if r.Model == Reasoner && r.Temperature != nil {
		return "`temperature` is deprecated for this model."
	}
	if r.OutputConfig.Effort == "none" {
		return "output_config.effort: Input should be 'low', 'medium', 'high', 'xhigh' or 'max'"
	}
	if c := r.ToolChoice; c != nil && r.Thinking.Type == "adaptive" && (c.Type == "any" || c.Type == "tool") {
		return "Thinking may not be enabled when tool_choice forces tool use."
	}
	if f := r.OutputConfig.Format; f != nil && (f.Type != "json_schema" || f.Schema["additionalProperties"] != false) {
		return "output_config.format.schema: 'additionalProperties' must be false for an object"
	}
	return cmp.Or(r.mistakeInMessages(), r.mistakeInTools())
}

func (r *anthropicRequest) mistakeInMessages() string {
	if r.MaxTokens <= 0 {
		return "max_tokens: Field required"
	}
	if len(r.Messages) == 0 {
		return "messages: at least one message is required"
	}
	var open []string // calls of the message before
	for i, m := range r.Messages {
		if len(m.Content) == 0 {
			return fmt.Sprintf("messages.%d: all messages must have non-empty content", i)
		}
		var calls []string
		for j, b := range m.Content {
			at := fmt.Sprintf("messages.%d.content.%d", i, j)
			switch {
			case b.Type == "text" && strings.TrimSpace(b.Text) == "":
				return "messages: text content blocks must contain non-whitespace text"
			case b.Type == "text":
			case b.Type == "tool_use" && m.Role == "assistant" && b.Input != nil && b.ID != "" && b.Name != "":
				calls = append(calls, b.ID)
			case b.Type == "tool_result" && m.Role == "user" && slices.Contains(open, b.ToolUseID):
				open = slices.DeleteFunc(open, func(id string) bool { return id == b.ToolUseID })
			case b.Type == "tool_result":
				return at + ": unexpected `tool_use_id` found in `tool_result` blocks: " + b.ToolUseID
			default:
				return at + ": Input should be a valid " + b.Type
			}
		}
		if len(open) > 0 {
			return fmt.Sprintf("messages.%d: `tool_use` ids were found without `tool_result` blocks immediately after: %s", i, strings.Join(open, ", "))
		}
		open = calls
	}
	return ""
}

func (r *anthropicRequest) mistakeInTools() string {
	names := []string{}
	for i, t := range r.Tools {
		if t.InputSchema == nil || t.InputSchema.Type != "object" {
			return fmt.Sprintf("tools.%d.custom.input_schema: Field required", i)
		}
		names = append(names, t.Name)
	}
	if c := r.ToolChoice; c != nil {
		if len(names) == 0 || !slices.Contains([]string{"auto", "any", "tool", "none"}, c.Type) || c.Type == "tool" && !slices.Contains(names, c.Name) {
			return "tool_choice: Input should be a valid choice of a tool"
		}
	}
	return ""
}

func (s *Server) anthropic(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Anthropic-Version") != "2023-06-01" {
		refuse(w, http.StatusBadRequest, "anthropic-version: header is required")
		return
	}
	var in anthropicRequest
	body, ok := s.accept(w, r, r.Header.Get("X-Api-Key"), &in)
	if !ok {
		return
	}
	if in.Model != Model && in.Model != Reasoner {
		refuse(w, http.StatusNotFound, "model: %s", in.Model)
		return
	}
	if mistake := in.mistake(); mistake != "" {
		refuse(w, http.StatusBadRequest, "%s", mistake)
		return
	}
	blocks := in.Messages[len(in.Messages)-1].Content
	last := blocks[len(blocks)-1]
	s.note(body)
	if s.special(w, r, last.Text) {
		return
	}
	content, reason := []any{map[string]any{"type": "text", "text": "You said: " + last.Text + last.Content}}, "end_turn"
	if in.OutputConfig.Format != nil {
		content = []any{map[string]any{"type": "text", "text": `{"city":"Rome"}`}}
	}
	if len(in.Tools) > 0 && last.Type != "tool_result" && (in.ToolChoice == nil || in.ToolChoice.Type != "none") {
		name := in.Tools[0].Name
		if in.ToolChoice != nil && in.ToolChoice.Name != "" {
			name = in.ToolChoice.Name
		}
		content = []any{
			map[string]any{"type": "text", "text": "Let me see."},
			map[string]any{"type": "tool_use", "id": "toolu_1", "name": name, "input": map[string]any{"city": "Rome"}},
		}
		reason = "tool_use"
	}
	if own, asked := askedReason(last.Text); asked {
		reason = own
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{
		"id": "msg_1", "type": "message", "role": "assistant", "model": Model + "-2026-01-01", "content": content, "stop_reason": reason, "stop_sequence": nil,
		"usage": map[string]any{"input_tokens": 5, "cache_creation_input_tokens": 0, "cache_read_input_tokens": 4, "output_tokens": 3},
	})
}
