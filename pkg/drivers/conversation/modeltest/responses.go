package modeltest

import (
	"encoding/json"
	"net/http"
	"slices"
)

// encrypted is the reasoning of the server's models.
const encrypted = "gAAAAB-reasoning"

type responsesRequest struct {
	Model string `json:"model"`
	Input []struct {
		Type      string  `json:"type"`
		ID        string  `json:"id"`
		Role      string  `json:"role"`
		Content   string  `json:"content"`
		CallID    string  `json:"call_id"`
		Name      string  `json:"name"`
		Arguments string  `json:"arguments"`
		Output    *string `json:"output"`
		Summary   []any   `json:"summary"`
		Encrypted string  `json:"encrypted_content"`
	} `json:"input"`
	Store           *bool    `json:"store"`
	Include         []string `json:"include"`
	Temperature     *float64 `json:"temperature"`
	MaxOutputTokens int      `json:"max_output_tokens"`
	Reasoning       struct {
		Effort string `json:"effort"`
	} `json:"reasoning"`
	Tools []struct {
		Type        string  `json:"type"`
		Name        string  `json:"name"`
		Description string  `json:"description"`
		Parameters  *schema `json:"parameters"`
		Strict      *bool   `json:"strict"`
	} `json:"tools"`
	ToolChoice json.RawMessage `json:"tool_choice"`
	Text       *struct {
		Format struct {
			Type   string `json:"type"`
			Name   string `json:"name"`
			Strict bool   `json:"strict"`
			Schema any    `json:"schema"`
		} `json:"format"`
	} `json:"text"`
	PromptCacheRetention string `json:"prompt_cache_retention"`
}

// mistake returns what the API refuses.
func (r *responsesRequest) mistake() string {
	if len(r.Input) == 0 {
		return "One of 'input' or 'previous_response_id' must be provided."
	}
	if t := r.Text; t != nil && (t.Format.Name == "" || t.Format.Schema == nil) {
		return "Missing required parameter: 'text.format.name'."
	}
	var named struct{ Type, Name string }
	if json.Unmarshal(r.ToolChoice, &named) == nil && named.Name == "" {
		return "Missing required parameter: 'tool_choice.name'."
	}
	var open []string // calls without a result
	for _, item := range r.Input {
		switch {
		case item.Type == "message" && slices.Contains([]string{"system", "developer", "user", "assistant"}, item.Role):
		case item.Type == "reasoning" && item.Encrypted == encrypted:
		case item.Type == "function_call" && item.Name != "" && item.Arguments != "":
			open = append(open, item.CallID)
		case item.Type == "function_call_output" && item.Output != nil && slices.Contains(open, item.CallID):
			open = slices.DeleteFunc(open, func(id string) bool { return id == item.CallID })
		default:
			return "Invalid item of type '" + item.Type + "' in 'input'."
		}
	}
	if len(open) > 0 {
		return "No tool output found for function call " + open[0] + "."
	}
	return ""
}

func (s *Server) responses(w http.ResponseWriter, r *http.Request) {
	var in responsesRequest
	body, ok := s.accept(w, r, openAIKey(r), &in)
	if !ok || refusesModel(w, in.Model, in.Temperature != nil && in.Reasoning.Effort != "none") {
		return
	}
	if in.Model == Model && len(in.Include) > 0 {
		refuseField(w, http.StatusBadRequest, "include", "Encrypted content is not supported with this model.")
		return
	}
	if mistake := in.mistake(); mistake != "" {
		refuse(w, http.StatusBadRequest, "%s", mistake)
		return
	}
	last := in.Input[len(in.Input)-1]
	text := last.Content
	if last.Output != nil {
		text = *last.Output
	}
	s.note(body)
	if s.special(w, r, text) {
		return
	}
	var output []any
	if slices.Contains(in.Include, "reasoning.encrypted_content") {
		output = append(output, map[string]any{"type": "reasoning", "id": "rs_1", "summary": []any{}, "encrypted_content": encrypted})
	}
	if len(in.Tools) > 0 && last.Output == nil && string(in.ToolChoice) != `"none"` {
		output = append(output, map[string]any{"type": "function_call", "id": "fc_1", "call_id": "call_1", "name": in.Tools[0].Name, "arguments": `{"city":"Rome"}`})
	} else {
		output = append(output, map[string]any{"type": "message", "role": "assistant", "content": []any{map[string]any{"type": "output_text", "text": "You said: " + text}}})
	}
	response := map[string]any{
		"id": "resp_1", "object": "response", "model": Model + "-2026-01-01", "status": "completed", "error": nil, "incomplete_details": nil, "output": output,
		"usage": map[string]any{
			"input_tokens": 9, "output_tokens": 3, "total_tokens": 12,
			"input_tokens_details": map[string]any{"cached_tokens": 4}, "output_tokens_details": map[string]any{"reasoning_tokens": 1},
		},
	}
	if reason, asked := askedReason(text); asked {
		response["status"], response["incomplete_details"] = "incomplete", map[string]any{"reason": reason}
		if reason == "stop" {
			response["status"], response["incomplete_details"] = "completed", nil
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response)
}
