// Package openai is the driver for models with the chat API of OpenAI, which many products have.
// For OpenAI itself, it also has the Responses API.
//
// The driver of the component library has these problems: it names the tool that the model must
// use in a form that the API refuses. It asks for a temperature of 0 if the app gives none. It
// sends what belongs to Dapr as metadata, which the API refuses. It reads responses of any size.
package openai

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/conversation"
	"github.com/dapr/components-contrib/metadata"
	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/tmc/langchaingo/llms"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
)

// Product is a product with this API.
type Product struct {
	// Endpoint is the default address. {model} stands for the name of the model.
	Endpoint string
	// Model returns the name of the model for the one in the component, which can be empty.
	Model func(string) string
	// NoKey says that the product needs no key.
	NoKey bool
	// Own says that this is OpenAI, whose API has more fields.
	Own bool
	// adapt changes a request for what only this product demands. It may be nil.
	adapt func(r *request, defaultModel bool)
}

// New returns a driver for the product.
func (p Product) New(log *slog.Logger) contrib.Conversation {
	return &driver{product: p, tuner: modelapi.Tuner{Log: log}}
}

type settings struct {
	Key        string `mapstructure:"key"`
	Model      string `mapstructure:"model"`
	Endpoint   string `mapstructure:"endpoint"`
	MaxTokens  int    `mapstructure:"maxTokens"`
	APIType    string `mapstructure:"apiType"`
	APIVersion string `mapstructure:"apiVersion"`
	// API is "chat" or "responses". Without it, the driver uses the chat API until that refuses what the other one accepts.
	API             string `mapstructure:"api"`
	UseResponsesAPI bool   `mapstructure:"useResponsesAPI"` // Dapr's way to write the API "responses"
	ReasoningEffort string `mapstructure:"reasoningEffort"`
}

type driver struct {
	product Product
	set     settings
	tuner   modelapi.Tuner
	client  *modelapi.Client
	// responses is nil if the driver must not use the Responses API.
	responses     *modelapi.Client
	onlyResponses atomic.Bool
	// defaultModel says that the component names no model.
	defaultModel bool
	memory       modelapi.Memory // of thoughts
	items        modelapi.Memory // of the output of the Responses API
}

// GetComponentMetadata implements contrib.Conversation.
func (d *driver) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, metadata.ConversationType) // fails only without a struct
	if !d.product.Own {
		delete(names, "api")
		delete(names, "apiType")
		delete(names, "apiVersion")
		delete(names, "useResponsesAPI")
	}
	return names
}

// Init implements contrib.Conversation. It does not call the API.
func (d *driver) Init(_ context.Context, m contrib.Metadata) error {
	if err := kitmetadata.DecodeMetadata(m.Properties, &d.set); err != nil {
		return err
	}
	key := strings.TrimSpace(d.set.Key) // a key from a file ends with a line break
	if key == "" && !d.product.NoKey {
		return errors.New(`the metadata "key" is missing: it is the key of the model's API`)
	}
	header := make(http.Header)
	if key != "" {
		header.Set("Authorization", "Bearer "+key)
	}
	d.defaultModel = d.set.Model == ""
	azure := d.product.Own && strings.EqualFold(d.set.APIType, "azure")
	if azure {
		d.set.Model = contrib.GetAzureOpenAIModel(d.set.Model)
	} else {
		d.set.Model = d.product.Model(d.set.Model)
	}
	endpoint := cmp.Or(d.set.Endpoint, strings.ReplaceAll(d.product.Endpoint, "{model}", d.set.Model))
	chatPath, responsesPath := "chat/completions", "responses"
	var query url.Values
	if azure {
		if d.set.Endpoint == "" || d.set.APIVersion == "" {
			return errors.New(`the apiType azure needs the metadata "endpoint" and "apiVersion"`)
		}
		header = http.Header{"Api-Key": {key}}
		chatPath, responsesPath = "openai/deployments/"+url.PathEscape(d.set.Model)+"/chat/completions", "openai/v1/responses"
		query = url.Values{"api-version": {d.set.APIVersion}} // the path of the Responses API has its version
	}
	address, ok := modelapi.Address(endpoint, chatPath, query)
	if !ok {
		return fmt.Errorf(`the metadata "endpoint" is %q: want a URL, such as %q`, d.set.Endpoint, d.product.Endpoint)
	}
	d.client = modelapi.New(address, header)
	d.tuner.Effort = d.set.ReasoningEffort
	api := strings.ToLower(d.set.API)
	if d.set.UseResponsesAPI {
		api = cmp.Or(api, "responses")
	}
	switch {
	case !d.product.Own:
	case api == "chat" && d.set.UseResponsesAPI:
		return errors.New(`the metadata "api" is "chat", but "useResponsesAPI" is true: remove one of them`)
	case api == "chat":
	case api == "" || api == "responses":
		address, _ = modelapi.Address(endpoint, responsesPath, nil)
		d.responses = modelapi.New(address, header)
		d.onlyResponses.Store(api == "responses")
	default:
		return fmt.Errorf(`the metadata "api" is %q: want "chat" or "responses"`, d.set.API)
	}
	return nil
}

// Close implements io.Closer.
func (d *driver) Close() error { return errors.Join(d.client.Close(), d.responses.Close()) }

type request struct {
	Model               string         `json:"model"`
	Messages            []message      `json:"messages"`
	Temperature         float64        `json:"temperature,omitempty"`
	MaxTokens           int            `json:"max_tokens,omitempty"`
	MaxCompletionTokens int            `json:"max_completion_tokens,omitempty"` // the newer name, which only OpenAI has
	Tools               []tool         `json:"tools,omitempty"`
	ToolChoice          any            `json:"tool_choice,omitempty"`
	ResponseFormat      map[string]any `json:"response_format,omitempty"`
	ReasoningEffort     string         `json:"reasoning_effort,omitempty"`
	CacheRetention      string         `json:"prompt_cache_retention,omitempty"`
	Thinking            any            `json:"thinking,omitempty"` // only DeepSeek has it
}

type message struct {
	Role       string     `json:"role"`
	Content    *string    `json:"content"`
	ToolCalls  []toolCall `json:"tool_calls,omitempty"`
	ToolCallID string     `json:"tool_call_id,omitempty"`
	Reasoning  *string    `json:"reasoning_content,omitempty"`
}

type tool struct {
	Type     string   `json:"type"`
	Function function `json:"function"`
}

type function struct {
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
	Parameters  any    `json:"parameters,omitempty"`
}

type toolCall struct {
	ID       string `json:"id,omitempty"`
	Type     string `json:"type"`
	Function struct {
		Name      string `json:"name"`
		Arguments string `json:"arguments"`
	} `json:"function"`
	Extra json.RawMessage `json:"extra_content,omitempty"` // has the thought signature of Gemini
}

type response struct {
	Model   string   `json:"model"`
	Choices []choice `json:"choices"`
	Usage   *usage   `json:"usage"`
}

// IsEmpty tells modelapi.Client that this is not the response of a model.
func (r *response) IsEmpty() bool { return len(r.Choices) == 0 }

type choice struct {
	Index        int64  `json:"index"`
	FinishReason string `json:"finish_reason"`
	Message      struct {
		Content   text       `json:"content"`
		Refusal   string     `json:"refusal"`
		Reasoning string     `json:"reasoning_content"`
		ToolCalls []toolCall `json:"tool_calls"`
	} `json:"message"`
}

func (c *choice) calls() (calls []llms.ToolCall) {
	for _, call := range c.Message.ToolCalls {
		calls = append(calls, llms.ToolCall{ID: call.ID, Type: call.Type, FunctionCall: &llms.FunctionCall{Name: call.Function.Name, Arguments: call.Function.Arguments}})
	}
	return calls
}

type usage struct {
	PromptTokens            uint64             `json:"prompt_tokens"`
	CompletionTokens        uint64             `json:"completion_tokens"`
	TotalTokens             uint64             `json:"total_tokens"`
	PromptTokensDetails     *promptDetails     `json:"prompt_tokens_details"`
	CompletionTokensDetails *completionDetails `json:"completion_tokens_details"`
}

type promptDetails struct {
	AudioTokens  uint64 `json:"audio_tokens"`
	CachedTokens uint64 `json:"cached_tokens"`
}

type completionDetails struct {
	AcceptedPredictionTokens uint64 `json:"accepted_prediction_tokens"`
	AudioTokens              uint64 `json:"audio_tokens"`
	ReasoningTokens          uint64 `json:"reasoning_tokens"`
	RejectedPredictionTokens uint64 `json:"rejected_prediction_tokens"`
}

// text is a string, or the texts in a list of parts. Models of Mistral that think respond with a list.
type text string

// UnmarshalJSON implements json.Unmarshaler.
func (t *text) UnmarshalJSON(data []byte) error {
	if len(data) == 0 || data[0] != '[' {
		return json.Unmarshal(data, (*string)(t))
	}
	var parts []struct{ Type, Text string }
	if err := json.Unmarshal(data, &parts); err != nil {
		return err
	}
	for _, p := range parts {
		if p.Type == "text" {
			*t += text(p.Text)
		}
	}
	return nil
}

// Converse implements contrib.Conversation.
func (d *driver) Converse(ctx context.Context, in *contrib.Request) (*contrib.Response, error) {
	in = new(*in)
	in.Message = new(slices.DeleteFunc(slices.Clone(*in.Message), isBlankResponse))
	out, err := modelapi.SendTuned(&d.tuner, in, func(v modelapi.Tuning) (*response, error) {
		return d.send(ctx, d.request(ctx, in, v), *in.Message)
	})
	if err != nil {
		return nil, err
	}
	resp := &contrib.Response{Model: cmp.Or(out.Model, d.set.Model), Usage: out.usage()}
	for _, c := range out.Choices {
		result := contrib.Choice{FinishReason: cmp.Or(c.FinishReason, "unknown"), Index: c.Index, Message: contrib.Message{Content: string(c.Message.Content)}}
		if c.Message.Refusal != "" {
			result.FinishReason, result.Message.Content = "content_filter", cmp.Or(result.Message.Content, c.Message.Refusal)
		}
		if calls := c.calls(); len(calls) > 0 {
			result.Message.ToolCallRequest = &calls
			if note := newThoughts(c.Message.Reasoning, c.Message.ToolCalls); note != nil {
				d.memory.Keep(*in.Message, calls, note)
			}
		}
		resp.Outputs = append(resp.Outputs, contrib.Result{StopReason: result.FinishReason, Choices: []contrib.Choice{result}})
	}
	return resp, nil
}

// send posts a request to the API that serves it. A list of models could not tell which one that is: there are
// new ones every month, and users name Azure's deployments themselves.
func (d *driver) send(ctx context.Context, req *request, messages []llms.MessageContent) (*response, error) {
	if d.onlyResponses.Load() {
		return d.respond(ctx, req, messages)
	}
	if d.product.adapt != nil {
		d.product.adapt(req, d.defaultModel)
	}
	out := new(response)
	chatErr := d.client.Post(ctx, req, out)
	if d.responses == nil || !needsResponses(chatErr) {
		return out, chatErr
	}
	out, err := d.respond(ctx, req, messages)
	if modelapi.HasStatus(err, http.StatusNotFound) || modelapi.HasStatus(err, http.StatusMethodNotAllowed) {
		return nil, chatErr // this product has only the chat API
	}
	if err == nil {
		d.onlyResponses.Store(true)
	}
	return out, err
}

func (d *driver) request(ctx context.Context, in *contrib.Request, v modelapi.Tuning) *request {
	limit := cmp.Or(modelapi.TokenLimit(ctx), d.set.MaxTokens)
	out := &request{Model: d.set.Model, Temperature: v.Temperature, ReasoningEffort: v.Effort, ResponseFormat: responseFormat(in.ResponseFormatAsJSONSchema)}
	if d.product.Own {
		out.MaxCompletionTokens = limit
		if in.PromptCacheRetention != nil && *in.PromptCacheRetention > time.Hour {
			out.CacheRetention = "24h" // the only value besides the default, which is up to an hour
		}
	} else {
		out.MaxTokens = limit
	}
	for i, note := range d.memory.Recall(*in.Message) {
		out.Messages = append(out.Messages, withThoughts(newMessage((*in.Message)[i]), note))
	}
	if in.Tools == nil {
		return out
	}
	for _, t := range *in.Tools {
		out.Tools = append(out.Tools, tool{Type: "function", Function: function{Name: t.Function.Name, Description: t.Function.Description, Parameters: t.Function.Parameters}})
	}
	if in.ToolChoice != nil {
		switch name := *in.ToolChoice; name {
		case "":
		case "auto", "none", "required":
			out.ToolChoice = name
		default:
			out.ToolChoice = tool{Type: "function", Function: function{Name: name}}
		}
	}
	return out
}

var roles = map[llms.ChatMessageType]string{llms.ChatMessageTypeSystem: "system", llms.ChatMessageTypeAI: "assistant", llms.ChatMessageTypeTool: "tool"}

// isBlankResponse reports whether a message of the assistant has neither text nor tool calls. OpenAI accepts such a message,
// but other vendors with its API do not.
func isBlankResponse(m llms.MessageContent) bool {
	return m.Role == llms.ChatMessageTypeAI && !slices.ContainsFunc(m.Parts, func(part llms.ContentPart) bool {
		text, isText := part.(llms.TextContent)
		return !isText || strings.TrimSpace(text.Text) != ""
	})
}

func newMessage(m llms.MessageContent) message {
	out := message{Role: cmp.Or(roles[m.Role], "user")}
	var texts []string
	for _, part := range m.Parts {
		switch p := part.(type) {
		case llms.TextContent:
			texts = append(texts, p.Text)
		case llms.ToolCallResponse:
			texts = append(texts, p.Content)
			out.ToolCallID = p.ToolCallID
		case llms.ToolCall:
			call := toolCall{ID: p.ID, Type: "function"}
			call.Function.Name, call.Function.Arguments = p.FunctionCall.Name, p.FunctionCall.Arguments
			out.ToolCalls = append(out.ToolCalls, call)
		}
	}
	if content := strings.Join(texts, "\n"); strings.TrimSpace(content) != "" || len(out.ToolCalls) == 0 {
		out.Content = &content
	}
	return out
}

// responseFormat returns the API's form of a JSON schema. The name and "strict" can stand in the
// schema, as with the component library.
func responseFormat(schema map[string]any) map[string]any {
	if len(schema) == 0 {
		return nil
	}
	if schema["type"] == "json_schema" || schema["type"] == "json_object" { // it has the API's form already
		return schema
	}
	schema = maps.Clone(schema)
	format := map[string]any{"name": "response", "schema": schema}
	for _, key := range []string{"name", "strict"} {
		if v, ok := schema[key]; ok {
			format[key] = v
			delete(schema, key)
		}
	}
	return map[string]any{"type": "json_schema", "json_schema": format}
}

func (r *response) usage() *contrib.Usage {
	u := r.Usage
	if u == nil {
		return nil
	}
	out := &contrib.Usage{PromptTokens: u.PromptTokens, CompletionTokens: u.CompletionTokens, TotalTokens: u.TotalTokens}
	if p := u.PromptTokensDetails; p != nil {
		out.PromptTokensDetails = &contrib.PromptTokensDetails{AudioTokens: p.AudioTokens, CachedTokens: p.CachedTokens}
	}
	if c := u.CompletionTokensDetails; c != nil {
		out.CompletionTokensDetails = &contrib.CompletionTokensDetails{
			AcceptedPredictionTokens: c.AcceptedPredictionTokens, AudioTokens: c.AudioTokens, ReasoningTokens: c.ReasoningTokens, RejectedPredictionTokens: c.RejectedPredictionTokens,
		}
	}
	return out
}
