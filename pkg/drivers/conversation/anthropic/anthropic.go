// Package anthropic is the driver for the models of Anthropic.
//
// The driver of the component library has these problems: it loses the tool calls of a message that
// has a text too, so that the API refuses the results of the tools. It sends the choice of a tool in
// a form that the API refuses. It does not return the usage. It ends responses after 2048 tokens.
package anthropic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/conversation"
	"github.com/dapr/components-contrib/metadata"
	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/tmc/langchaingo/llms"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
)

const (
	defaultEndpoint = "https://api.anthropic.com/v1"
	// defaultMaxTokens is the most that all models can write.
	defaultMaxTokens = 4096
	// defaultModel can be forced to call a tool, unlike the newest ones. The default of the component
	// library is retired.
	defaultModel = "claude-sonnet-4-6"
)

type settings struct {
	Key             string `mapstructure:"key"`
	Model           string `mapstructure:"model"`
	Endpoint        string `mapstructure:"endpoint"`
	MaxTokens       int    `mapstructure:"maxTokens"`
	APIType         string `mapstructure:"apiType"`
	ReasoningEffort string `mapstructure:"reasoningEffort"`
}

type driver struct {
	set    settings
	tuner  modelapi.Tuner
	client *modelapi.Client
	memory modelapi.Memory // of the content of responses with thinking blocks
}

// New returns a driver.
func New(log *slog.Logger) contrib.Conversation { return &driver{tuner: modelapi.Tuner{Log: log}} }

// GetComponentMetadata implements contrib.Conversation.
func (*driver) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, metadata.ConversationType) // fails only without a struct
	return names
}

// Init implements contrib.Conversation. It does not call the API.
func (d *driver) Init(_ context.Context, m contrib.Metadata) error {
	if err := kitmetadata.DecodeMetadata(m.Properties, &d.set); err != nil {
		return err
	}
	key := strings.TrimSpace(d.set.Key) // a key from a file ends with a line break
	if key == "" {
		return errors.New(`the metadata "key" is missing: it is the key of the model's API`)
	}
	if strings.EqualFold(d.set.APIType, "foundry") && d.set.Endpoint == "" {
		return errors.New(`the apiType foundry needs the metadata "endpoint"`)
	}
	d.set.Model = contrib.GetAnthropicModel(cmp.Or(d.set.Model, defaultModel))
	d.tuner.Effort = d.set.ReasoningEffort
	address, ok := modelapi.Address(cmp.Or(d.set.Endpoint, defaultEndpoint), "messages", nil)
	if !ok {
		return fmt.Errorf(`the metadata "endpoint" is %q: want a URL, such as %q`, d.set.Endpoint, defaultEndpoint)
	}
	header := make(http.Header)
	header.Set("X-Api-Key", key)
	header.Set("Anthropic-Version", "2023-06-01")
	d.client = modelapi.New(address, header)
	return nil
}

// Close implements io.Closer.
func (d *driver) Close() error { return d.client.Close() }

type request struct {
	Model       string      `json:"model"`
	MaxTokens   int         `json:"max_tokens"`
	System      string      `json:"system,omitempty"`
	Messages    []message   `json:"messages"`
	Temperature float64     `json:"temperature,omitempty"`
	Tools       []tool      `json:"tools,omitempty"`
	ToolChoice  *toolChoice `json:"tool_choice,omitempty"`
	Output      struct {
		Format any    `json:"format,omitempty"`
		Effort string `json:"effort,omitempty"`
	} `json:"output_config,omitzero"`
	Thinking map[string]string `json:"thinking,omitempty"`
}

// tune sets the temperature and the effort. Some models think only if they are also told to.
func (r *request) tune(v modelapi.Tuning) {
	r.Temperature = v.Temperature
	forced := r.ToolChoice != nil && (r.ToolChoice.Type == "any" || r.ToolChoice.Type == "tool")
	switch {
	case v.Effort == "":
	case v.Effort == "none":
		r.Thinking = map[string]string{"type": "disabled"}
	case forced: // the API refuses that together with thinking
		r.Output.Effort = v.Effort
	default:
		r.Output.Effort = v.Effort
		r.Thinking = map[string]string{"type": "adaptive"}
	}
}

type message struct {
	Role    string  `json:"role"`
	Content []block `json:"content"`
}

// block is a part of a message. Each type has its own fields.
type block struct {
	Type      string          `json:"type"`
	Text      string          `json:"text,omitempty"`
	ID        string          `json:"id,omitempty"` // of a call of a tool
	Name      string          `json:"name,omitempty"`
	Input     json.RawMessage `json:"input,omitempty"`
	ToolUseID string          `json:"tool_use_id,omitempty"` // the ID of the call that has this result
	Content   string          `json:"content,omitempty"`
	// These belong to thinking blocks. The text is often empty, but must not be missing.
	Thinking  *string `json:"thinking,omitempty"`
	Signature string  `json:"signature,omitempty"`
	Data      string  `json:"data,omitempty"`
}

type tool struct {
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
	InputSchema any    `json:"input_schema"`
}

type toolChoice struct {
	Type string `json:"type"`
	Name string `json:"name,omitempty"`
}

type response struct {
	Model      string  `json:"model"`
	Content    []block `json:"content"`
	StopReason string  `json:"stop_reason"`
	Usage      struct {
		InputTokens              uint64 `json:"input_tokens"`
		OutputTokens             uint64 `json:"output_tokens"`
		CacheCreationInputTokens uint64 `json:"cache_creation_input_tokens"`
		CacheReadInputTokens     uint64 `json:"cache_read_input_tokens"`
	} `json:"usage"`
}

// IsEmpty tells modelapi.Client that this is not the response of a model.
func (r *response) IsEmpty() bool { return r.Content == nil && r.StopReason == "" }

// finishReasons has the names that the conversation API documents.
var finishReasons = map[string]string{
	"end_turn": "stop", "stop_sequence": "stop", "max_tokens": "length", "model_context_window_exceeded": "length", "tool_use": "tool_calls", "refusal": "content_filter",
}

// Converse implements contrib.Conversation.
func (d *driver) Converse(ctx context.Context, in *contrib.Request) (*contrib.Response, error) {
	out, err := modelapi.SendTuned(&d.tuner, in, func(v modelapi.Tuning) (*response, error) { return d.send(ctx, in, v) })
	if err != nil {
		return nil, err
	}
	choice := contrib.Choice{FinishReason: cmp.Or(finishReasons[out.StopReason], out.StopReason, "unknown")}
	if last := len(out.Content) - 1; choice.FinishReason == "length" && last >= 0 && out.Content[last].Type == "tool_use" {
		out.Content = out.Content[:last] // its arguments are incomplete
	}
	var calls []llms.ToolCall
	for _, b := range out.Content {
		switch b.Type {
		case "text":
			choice.Message.Content += b.Text
		case "tool_use":
			calls = append(calls, llms.ToolCall{ID: b.ID, Type: "function", FunctionCall: &llms.FunctionCall{Name: b.Name, Arguments: string(b.Input)}})
		}
	}
	if len(calls) > 0 {
		choice.Message.ToolCallRequest = &calls
		if slices.ContainsFunc(out.Content, func(b block) bool { return b.Type == "thinking" || b.Type == "redacted_thinking" }) {
			note, _ := json.Marshal(slices.DeleteFunc(out.Content, isBlank)) // it was read from JSON
			d.memory.Keep(*in.Message, calls, note)
		}
	}
	prompt := out.Usage.InputTokens + out.Usage.CacheCreationInputTokens + out.Usage.CacheReadInputTokens
	return &contrib.Response{
		Model:   cmp.Or(out.Model, d.set.Model),
		Outputs: []contrib.Result{{StopReason: choice.FinishReason, Choices: []contrib.Choice{choice}}},
		Usage: &contrib.Usage{
			PromptTokens: prompt, CompletionTokens: out.Usage.OutputTokens, TotalTokens: prompt + out.Usage.OutputTokens,
			PromptTokensDetails: &contrib.PromptTokensDetails{CachedTokens: out.Usage.CacheReadInputTokens},
		},
	}, nil
}

// send posts a request. The API refuses thinking blocks if the tools have changed since, and schemas that
// are recursive or too complex. It has not run the model then, so send tries again without these.
func (d *driver) send(ctx context.Context, in *contrib.Request, v modelapi.Tuning) (*response, error) {
	thoughts := d.thoughts(*in.Message)
	closed, enforce := closedSchema(appSchema(in))
	for {
		req, err := d.request(ctx, in, thoughts)
		if err != nil {
			return nil, err
		}
		req.tune(v)
		if enforce {
			req.Output.Format = map[string]any{"type": "json_schema", "schema": closed}
		} else if schema := appSchema(in); len(schema) > 0 {
			req.System = strings.TrimSpace(req.System + "\n\n" + modelapi.SchemaPrompt(schema))
		}
		out := new(response)
		err = d.client.Post(ctx, req, out)
		switch refused := modelapi.HasStatus(err, http.StatusBadRequest); {
		case refused && len(thoughts) > 0:
			thoughts = nil
		case refused && enforce:
			enforce = false
		default:
			return out, err
		}
	}
}

// thoughts returns the original content of the responses in the running tool loop, by their index. The API
// does not need the thinking blocks of earlier turns.
func (d *driver) thoughts(messages []llms.MessageContent) map[int][]block {
	all := make(map[int][]block)
	for i, note := range d.memory.Recall(messages) {
		var content []block
		if messages[i].Role == llms.ChatMessageTypeHuman {
			clear(all)
		} else if json.Unmarshal(note, &content) == nil {
			all[i] = content
		}
	}
	return all
}

// isBlank reports whether a block is an empty text, which the API refuses.
func isBlank(b block) bool { return b.Type == "text" && strings.TrimSpace(b.Text) == "" }

func (d *driver) request(ctx context.Context, in *contrib.Request, thoughts map[int][]block) (*request, error) {
	out := &request{Model: d.set.Model, MaxTokens: cmp.Or(modelapi.TokenLimit(ctx), d.set.MaxTokens, defaultMaxTokens)}
	var system []string
	for i, m := range *in.Message {
		blocks, err := newBlocks(m)
		if err != nil {
			return nil, err
		}
		if original, known := thoughts[i]; known {
			blocks = original
		}
		role := "user" // also of the results of tools
		switch m.Role {
		case llms.ChatMessageTypeSystem:
			for _, b := range blocks {
				system = append(system, b.Text)
			}
			continue
		case llms.ChatMessageTypeAI:
			role = "assistant"
		}
		if last := len(out.Messages) - 1; last >= 0 && out.Messages[last].Role == role { // all results of one turn must be in one message
			out.Messages[last].Content = append(out.Messages[last].Content, blocks...)
		} else if len(blocks) > 0 {
			out.Messages = append(out.Messages, message{Role: role, Content: blocks})
		}
	}
	out.System = strings.Join(system, "\n\n")
	if in.Tools != nil {
		for _, t := range *in.Tools {
			out.Tools = append(out.Tools, tool{Name: t.Function.Name, Description: t.Function.Description, InputSchema: t.Function.Parameters})
		}
	}
	if in.ToolChoice != nil {
		out.ToolChoice = newToolChoice(*in.ToolChoice)
	}
	return out, nil
}

func newToolChoice(choice string) *toolChoice {
	switch choice {
	case "":
		return nil
	case "auto", "none":
		return &toolChoice{Type: choice}
	case "required":
		return &toolChoice{Type: "any"}
	}
	return &toolChoice{Type: "tool", Name: choice}
}

// newBlocks leaves out empty texts, which the API refuses.
func newBlocks(m llms.MessageContent) ([]block, error) {
	var blocks []block
	for _, part := range m.Parts {
		switch p := part.(type) {
		case llms.TextContent:
			if b := (block{Type: "text", Text: p.Text}); !isBlank(b) {
				blocks = append(blocks, b)
			}
		case llms.ToolCallResponse:
			blocks = append(blocks, block{Type: "tool_result", ToolUseID: p.ToolCallID, Content: p.Content})
		case llms.ToolCall:
			var input map[string]json.RawMessage
			arguments := cmp.Or(strings.TrimSpace(p.FunctionCall.Arguments), "{}")
			if err := json.Unmarshal([]byte(arguments), &input); err != nil {
				return nil, fmt.Errorf("the arguments of the tool call %s are not a JSON object: %w", p.ID, err)
			}
			if input == nil { // null
				arguments = "{}"
			}
			blocks = append(blocks, block{Type: "tool_use", ID: p.ID, Name: p.FunctionCall.Name, Input: json.RawMessage(arguments)})
		}
	}
	return blocks, nil
}
