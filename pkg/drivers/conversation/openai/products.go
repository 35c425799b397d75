package openai

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/conversation"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
)

// The products. Their default models are those of the component library, unless the vendor has retired that one.
var (
	OpenAI      = Product{Endpoint: "https://api.openai.com/v1", Model: withDefault(contrib.GetOpenAIModel, "gpt-6-luna"), Own: true}
	DeepSeek    = Product{Endpoint: "https://api.deepseek.com", Model: func(name string) string { return cmp.Or(name, "deepseek-flash") }, adapt: forDeepSeek}
	GoogleAI    = Product{Endpoint: "https://generativelanguage.googleapis.com/v1beta/openai", Model: contrib.GetGoogleAIModel, adapt: forGemini}
	HuggingFace = Product{Endpoint: "https://router.huggingface.co/v1", Model: contrib.GetHuggingFaceModel}
	Mistral     = Product{Endpoint: "https://api.mistral.ai/v1", Model: withDefault(contrib.GetMistralModel, "ministral-8b-latest")}
	Ollama      = Product{Endpoint: "http://localhost:11434/v1", Model: contrib.GetOllamaModel, NoKey: true}
)

// withDefault replaces the default of a function of the library, which also reads a variable such as OPENAI_MODEL.
func withDefault(model func(string) string, standard string) func(string) string {
	return func(name string) string { return model(cmp.Or(name, standard)) }
}

func forDeepSeek(r *request, defaultModel bool) {
	// Its models think unless they are told not to. That takes time and tokens, which only a user who has
	// chosen the model or an effort expects. While they think, they refuse to be forced to call a tool.
	unwanted := r.ReasoningEffort == "none" || defaultModel && r.ReasoningEffort == ""
	forced := r.ToolChoice != nil && r.ToolChoice != "auto" && r.ToolChoice != "none"
	if unwanted || forced {
		r.ReasoningEffort = ""
		r.Thinking = map[string]string{"type": "disabled"}
	} else if len(r.Tools) > 0 {
		for i, m := range r.Messages {
			if m.Role == "assistant" && m.Reasoning == nil {
				r.Messages[i].Reasoning = new(string) // the field is required, but may be empty
			}
		}
	}
	if format, ok := r.ResponseFormat["json_schema"].(map[string]any); ok { // it has only a mode for any JSON
		prompt := modelapi.SchemaPrompt(format["schema"])
		r.Messages = slices.Insert(r.Messages, 0, message{Role: "system", Content: &prompt})
		r.ResponseFormat = map[string]any{"type": "json_object"}
	}
}

// noSignature is what Gemini accepts in place of a thought signature that is not known.
const noSignature = `{"google":{"thought_signature":"skip_thought_signature_validator"}}`

// forGemini gives the first tool call of each message a signature. Gemini demands it since version 3.
func forGemini(r *request, _ bool) {
	if strings.Contains(r.Model, "gemini-2") {
		return
	}
	for _, m := range r.Messages {
		if len(m.ToolCalls) > 0 && len(m.ToolCalls[0].Extra) == 0 {
			m.ToolCalls[0].Extra = json.RawMessage(noSignature)
		}
	}
}
