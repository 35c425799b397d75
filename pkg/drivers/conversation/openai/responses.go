package openai

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"

	"github.com/tmc/langchaingo/llms"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
)

// needsResponses reports whether an error of the chat API can mean that only the Responses API serves the request.
// Some models lack the chat API, and others cannot reason and call tools there.
func needsResponses(err error) bool {
	refused, ok := errors.AsType[*modelapi.StatusError](err)
	switch {
	case !ok:
		return false
	case refused.Status == http.StatusNotFound:
		return refused.Code != "model_not_found"
	case refused.Status == http.StatusBadRequest:
		return refused.Param == "reasoning_effort" || refused.Param == "model" || refused.Code == "OperationNotSupported" // the code is Azure's
	}
	return false
}

type responsesRequest struct {
	Model string `json:"model"`
	Input []any  `json:"input"`
	// Store is always false. By default, this API keeps every conversation, unlike the chat API.
	Store           bool             `json:"store"`
	Include         []string         `json:"include,omitempty"`
	Temperature     float64          `json:"temperature,omitempty"`
	MaxOutputTokens int              `json:"max_output_tokens,omitempty"`
	Reasoning       map[string]any   `json:"reasoning,omitempty"`
	Tools           []map[string]any `json:"tools,omitempty"`
	ToolChoice      any              `json:"tool_choice,omitempty"`
	Text            map[string]any   `json:"text,omitempty"`
	CacheRetention  string           `json:"prompt_cache_retention,omitempty"`
}

// forResponses translates a request for the chat API, without its messages.
func forResponses(chat *request) *responsesRequest {
	out := &responsesRequest{
		Model: chat.Model, Include: []string{"reasoning.encrypted_content"}, Temperature: chat.Temperature,
		MaxOutputTokens: chat.MaxCompletionTokens, ToolChoice: chat.ToolChoice, CacheRetention: chat.CacheRetention,
	}
	if chat.ReasoningEffort != "" {
		out.Reasoning = map[string]any{"effort": chat.ReasoningEffort}
	}
	for _, t := range chat.Tools {
		// This API is strict by default, which would make every optional argument a required one.
		out.Tools = append(out.Tools, map[string]any{
			"type": "function", "name": t.Function.Name, "description": t.Function.Description, "parameters": t.Function.Parameters, "strict": false,
		})
	}
	if named, ok := chat.ToolChoice.(tool); ok {
		out.ToolChoice = map[string]any{"type": "function", "name": named.Function.Name}
	}
	if chat.ResponseFormat != nil {
		format := map[string]any{"type": chat.ResponseFormat["type"]}
		if schema, ok := chat.ResponseFormat["json_schema"].(map[string]any); ok {
			format["strict"] = false // as in the chat API
			maps.Copy(format, schema)
		}
		out.Text = map[string]any{"format": format}
	}
	return out
}

// newInput returns the items for messages. A message with a note becomes the items that the model has written.
func newInput(messages []message, notes [][]byte) (input []any, hasNotes bool) {
	for i, m := range messages {
		var original []json.RawMessage
		switch {
		case i < len(notes) && json.Unmarshal(notes[i], &original) == nil:
			hasNotes = true
			for _, item := range original {
				input = append(input, item)
			}
			continue
		case m.Role == "tool":
			input = append(input, map[string]any{"type": "function_call_output", "call_id": m.ToolCallID, "output": m.Content})
		case m.Content != nil:
			input = append(input, map[string]any{"type": "message", "role": m.Role, "content": m.Content})
		}
		for _, call := range m.ToolCalls {
			input = append(input, map[string]any{
				"type": "function_call", "call_id": call.ID, "name": call.Function.Name, "arguments": cmp.Or(call.Function.Arguments, "{}"),
			})
		}
	}
	return input, hasNotes
}

type responsesResult struct {
	Model      string            `json:"model"`
	Status     string            `json:"status"`
	Output     []json.RawMessage `json:"output"`
	Incomplete struct {
		Reason string `json:"reason"`
	} `json:"incomplete_details"`
	Usage *struct {
		InputTokens   uint64             `json:"input_tokens"`
		OutputTokens  uint64             `json:"output_tokens"`
		TotalTokens   uint64             `json:"total_tokens"`
		InputDetails  *promptDetails     `json:"input_tokens_details"`
		OutputDetails *completionDetails `json:"output_tokens_details"`
	} `json:"usage"`
}

// IsEmpty tells modelapi.Client that this is not the response of a model.
func (a *responsesResult) IsEmpty() bool { return a.Output == nil && a.Status == "" }

// outputItem has the fields of a message, of a tool call and of reasoning.
type outputItem struct {
	Type      string                           `json:"type"`
	Status    string                           `json:"status"`
	Content   []struct{ Text, Refusal string } `json:"content"`
	CallID    string                           `json:"call_id"`
	Name      string                           `json:"name"`
	Arguments string                           `json:"arguments"`
	Encrypted string                           `json:"encrypted_content"`
}

// respond sends a request for the chat API to the Responses API.
func (d *driver) respond(ctx context.Context, chat *request, messages []llms.MessageContent) (*response, error) {
	req, notes := forResponses(chat), d.items.Recall(messages)
	for {
		var hasNotes bool
		req.Input, hasNotes = newInput(chat.Messages, notes)
		var resp responsesResult
		err := d.responses.Post(ctx, req, &resp)
		refused, ok := errors.AsType[*modelapi.StatusError](err)
		invalid := ok && refused.Status == http.StatusBadRequest
		switch {
		case invalid && refused.Param == "include" && req.Include != nil: // the model does not reason
			req.Include = nil
		case invalid && hasNotes: // behind a gateway, another account may have encrypted the reasoning
			notes = nil
		case err != nil:
			return nil, err
		default:
			return d.fromResponses(&resp, messages)
		}
	}
}

var finishReasons = map[string]string{"completed": "stop", "max_output_tokens": "length"}

// fromResponses translates a response into one of the chat API, and keeps its reasoning for the results of its tools.
func (d *driver) fromResponses(a *responsesResult, messages []llms.MessageContent) (*response, error) {
	reason := cmp.Or(a.Incomplete.Reason, a.Status)
	c := choice{FinishReason: cmp.Or(finishReasons[reason], reason)}
	reasoned := false
	for _, encoded := range a.Output {
		var item outputItem
		if err := json.Unmarshal(encoded, &item); err != nil {
			return nil, err
		}
		switch {
		case item.Type == "message":
			for _, part := range item.Content {
				c.Message.Content += text(part.Text)
				c.Message.Refusal += part.Refusal
			}
		case item.Type == "function_call" && item.Status != "incomplete":
			call := toolCall{ID: item.CallID, Type: "function"}
			call.Function.Name, call.Function.Arguments = item.Name, item.Arguments
			c.Message.ToolCalls = append(c.Message.ToolCalls, call)
		case item.Encrypted != "":
			reasoned = true
		}
	}
	if len(c.Message.ToolCalls) > 0 && c.FinishReason == "stop" {
		c.FinishReason = "tool_calls"
		if reasoned {
			note, _ := json.Marshal(a.Output) // it was read from JSON
			d.items.Keep(messages, c.calls(), note)
		}
	}
	out := &response{Model: a.Model, Choices: []choice{c}}
	if u := a.Usage; u != nil {
		out.Usage = &usage{u.InputTokens, u.OutputTokens, u.TotalTokens, u.InputDetails, u.OutputDetails}
	}
	return out, nil
}
