package conversation_test

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/conversation"
	"github.com/dapr/components-contrib/conversation/echo"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"github.com/tmc/langchaingo/llms"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/drivers/conversation/anthropic"
	"github.com/hyperdapr/dapr/pkg/drivers/conversation/modeltest"
	"github.com/hyperdapr/dapr/pkg/drivers/conversation/openai"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	conversation.Drivers.Register("conversation.anthropic", anthropic.New)
	conversation.Drivers.Register("conversation.deepseek", openai.DeepSeek.New)
	conversation.Drivers.Register("conversation.googleai", openai.GoogleAI.New)
	conversation.Drivers.Register("conversation.huggingface", openai.HuggingFace.New)
	conversation.Drivers.Register("conversation.mistral", openai.Mistral.New)
	conversation.Drivers.Register("conversation.ollama", openai.Ollama.New)
	conversation.Drivers.Register("conversation.openai", openai.OpenAI.New)
	conversation.Drivers.Register("conversation.slow", func(l *slog.Logger) contrib.Conversation { return slow{echo.NewEcho(telemetry.ForDriver(l))} })
	conversation.Drivers.ObeyContext("conversation.anthropic", "conversation.mistral", "conversation.ollama", "conversation.openai")
}

// models are the components that the server can stand in for, with their settings.
func models(url string) map[string]component.Spec {
	spec := func(typ, endpoint string, more ...string) component.Spec {
		s := component.Spec{Name: "model", Type: "conversation." + typ, Version: "v1", Metadata: map[string]string{
			"key": modeltest.Key + "\n", "model": modeltest.Model, "endpoint": url + endpoint, "maxTokens": "1000",
		}}
		for _, m := range more {
			name, value, _ := strings.Cut(m, "=")
			s.Metadata[name] = value
		}
		return s
	}
	return map[string]component.Spec{
		"openai": spec("openai", "/v1/"), "azure": spec("openai", "/azure", "apiType=azure", "apiVersion=2025-01-01"),
		"ollama": spec("ollama", "/v1"), "mistral": spec("mistral", "/v1"), "anthropic": spec("anthropic", "/anthropic/v1"),
		"responses": spec("openai", "/v1", "api=responses"), "openai with reasoning": spec("openai", "/v1", "model="+modeltest.Reasoner),
		"only responses":            spec("openai", "/v1", "model="+modeltest.OnlyResponses),
		"azure with only responses": spec("openai", "/azure", "apiType=azure", "apiVersion=2025-01-01", "model="+modeltest.OnlyResponses),
		"anthropic with reasoning":  spec("anthropic", "/anthropic/v1", "model="+modeltest.Reasoner, "reasoningEffort=low"),
	}
}

func openModel(t *testing.T, spec component.Spec) *conversation.Block {
	t.Helper()
	b := conversation.New(conversation.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
	require.NoError(t, b.Components().Open(t.Context(), spec))
	t.Cleanup(func() {
		require.NoError(t, b.Components().Close(context.WithoutCancel(t.Context()), "model"), "a call has kept the model")
	})
	return b
}

// converse sends a request in JSON, without the name of the component.
func converse(ctx context.Context, t *testing.T, b *conversation.Block, request string) (*runtimev1.ConversationResponseAlpha2, error) {
	t.Helper()
	var in runtimev1.ConversationRequestAlpha2
	require.NoError(t, protojson.Unmarshal([]byte(request), &in))
	in.Name = "model"
	return b.Converse(ctx, &in)
}

func only(message string) string { return `{"inputs":[{"messages":[` + message + `]}]}` }

func TestModels(t *testing.T) {
	t.Parallel()
	server := modeltest.New(t)
	const weather = `"tools":[{"function":{"name":"weather","description":"Says how it is outside","parameters":{"type":"object","properties":{"city":{"type":"string"}},"required":["city"]}}},{"function":{"name":"time"}}]`
	const asked = `{"ofSystem":{"content":[{"text":"Be short."}]}},{"ofDeveloper":{"content":[{"text":"Be kind."}]}},{"ofUser":{"content":[{"text":"How is the weather"},{"text":"in Rome?"}]}}`
	// As Dapr's agents send it: with an empty text, and several calls at once.
	const called = asked + `,{"ofAssistant":{"content":[{"text":""}],"toolCalls":[{"id":"1","function":{"name":"weather","arguments":"{\"city\":\"Rome\"}"}},{"id":"2","function":{"name":"time"}}]}}` +
		`,{"ofTool":{"toolId":"1","name":"weather","content":[{"text":"sunny"}]}},{"ofTool":{"toolId":"2","name":"time","content":[{"text":"noon"}]}}`
	for name, spec := range models(server.URL) {
		t.Run(name, func(t *testing.T) {
			b := openModel(t, spec)
			for _, tt := range []struct{ name, request, text, tool, arguments string }{
				{"text", only(user("hello")), "You said: hello", "", ""},
				{"everything but tools", `{"contextId":"7","inputs":[{"messages":[` + asked + `]}],"temperature":0.5,"promptCacheRetention":"86400s","metadata":{"api_key":"x"}}`, "in Rome?", "", ""},
				{"a tool", `{"inputs":[{"messages":[` + asked + `]}],` + weather + `}`, "", "weather", `{"city":"Rome"}`},
				{"a tool must be called", `{"inputs":[{"messages":[` + asked + `]}],"toolChoice":"required",` + weather + `}`, "", "weather", `{"city":"Rome"}`},
				{"this tool must be called", `{"inputs":[{"messages":[` + asked + `]}],"toolChoice":"weather",` + weather + `}`, "", "weather", `{"city":"Rome"}`},
				{"a tool call that ends with stop", `{"inputs":[{"messages":[` + user(modeltest.Finish+"stop") + `]}],` + weather + `}`, "", "weather", `{"city":"Rome"}`},
				{"no choice without tools", `{"inputs":[{"messages":[` + asked + `]}],"toolChoice":"auto"}`, "in Rome?", "", ""},
				{"the results of tools", `{"inputs":[{"messages":[` + called + `]}],` + weather + `}`, "You said: noon", "", ""},
			} {
				out, err := converse(t.Context(), t, b, tt.request)
				require.NoError(t, err, tt.name)
				require.Equal(t, strings.Contains(tt.request, "contextId"), out.GetContextId() == "7", tt.name)
				require.Len(t, out.GetOutputs(), 1)
				result := out.GetOutputs()[0]
				require.Len(t, result.GetChoices(), 1)
				choice := result.GetChoices()[0]
				require.Contains(t, choice.GetMessage().GetContent(), tt.text)
				reason := "stop"
				if tt.tool != "" {
					reason = "tool_calls"
					require.Len(t, choice.GetMessage().GetToolCalls(), 1)
					call := choice.GetMessage().GetToolCalls()[0]
					require.NotEmpty(t, call.GetId())
					require.Equal(t, tt.tool, call.GetFunction().GetName())
					require.JSONEq(t, tt.arguments, call.GetFunction().GetArguments())
				}
				require.Equal(t, reason, choice.GetFinishReason())
				require.Equal(t, modeltest.Model+"-2026-01-01", result.GetModel())
				usage := result.GetUsage()
				require.Equal(t, []uint64{9, 3, 12, 4}, []uint64{usage.GetPromptTokens(), usage.GetCompletionTokens(), usage.GetTotalTokens(), usage.GetPromptTokensDetails().GetCachedTokens()})
			}
			out, err := converse(t.Context(), t, b, only(user(modeltest.Finish+"recitation")))
			require.NoError(t, err)
			require.Equal(t, "recitation", out.GetOutputs()[0].GetChoices()[0].GetFinishReason(), "a reason of the provider's own")
		})
	}
}

func TestBlankTextsOfTheAssistantAreLeftOut(t *testing.T) {
	t.Parallel()
	const blank = `"content":[{"text":""},{"text":" "}]`
	request := only(user("hello") + `,{"ofAssistant":{` + blank + `}},` + user("when?") +
		`,{"ofAssistant":{` + blank + `,"toolCalls":[{"id":"1","function":{"name":"time"}}]}},{"ofTool":{"toolId":"1","content":[{"text":"noon"}]}}`)
	server := modeltest.New(t)
	for name, spec := range models(server.URL) {
		_, err := converse(t.Context(), t, openModel(t, spec), request)
		require.NoError(t, err, name)
		sent := <-server.Requests
		require.Contains(t, sent, "noon", name)
		require.NotRegexp(t, `"(content|text)":"( |\\n)*"|{"type":"text"}`, sent, name)
	}
}

func TestAnswersWithASchema(t *testing.T) {
	t.Parallel()
	server := modeltest.New(t)
	request := strings.TrimSuffix(only(user("hello")), "}") + `,"responseFormat":{"type":"object","name":"place","strict":true,"properties":{"city":{"type":"string"}}}}`
	out, err := converse(t.Context(), t, openModel(t, models(server.URL)["anthropic"]), request)
	require.NoError(t, err)
	choice := out.GetOutputs()[0].GetChoices()[0]
	require.JSONEq(t, `{"city":"Rome"}`, choice.GetMessage().GetContent())
	require.Empty(t, choice.GetMessage().GetToolCalls())
	require.Equal(t, "stop", choice.GetFinishReason())
	sent := <-server.Requests
	require.Contains(t, sent, `"output_config":{"format":{"schema":{"additionalProperties":false,"properties":{"city":{"type":"string"}},"type":"object"},"type":"json_schema"}}`)
	require.NotContains(t, sent, "tool", "the newest models cannot be forced to call a tool")

	withTools := strings.TrimSuffix(request, "}") + `,"toolChoice":"none","tools":[{"function":{"name":"time"}}]}`
	_, err = converse(t.Context(), t, openModel(t, models(server.URL)["anthropic"]), withTools)
	require.NoError(t, err)
	require.Contains(t, <-server.Requests, `"tool_choice":{"type":"none"},"output_config":`)

	_, err = converse(t.Context(), t, openModel(t, models(server.URL)["openai"]), request)
	require.NoError(t, err)
	require.Contains(t, <-server.Requests, `"response_format":{"json_schema":{"name":"place","schema":{"properties":{"city":{"type":"string"}},"type":"object"},"strict":true},"type":"json_schema"}`)
}

func TestModelErrors(t *testing.T) {
	t.Parallel()
	server := modeltest.New(t)
	const failed = "failed conversing with component model: "
	for name, spec := range models(server.URL) {
		t.Run(name, func(t *testing.T) {
			for _, tt := range []struct{ name, setting, value, text, want string }{
				{"a wrong key", "key", "sk-not-this-one\n", "hello", failed + `the model's API refused the key: check the setting "key" (status 401): Incorrect API key provided: ***.`},
				{"a wrong model", "model", "parrot-2", "hello", `the model's API does not know the model or the address: check the settings "model" and "endpoint" (status 404)`},
				{"another path", "endpoint", server.URL + "/v2", "hello", `(status 404): 404 page not found`},
				{"another address", "endpoint", server.URL + "/moved", "hello", `the model's API is at another address: check the setting "endpoint" (status 307)`},
				{"nobody there", "endpoint", "http://127.0.0.1:1", "hello", `connection refused`},
				{"a failure", "", "", modeltest.Fail, `the model's API responded (status 503): The engine is currently overloaded`},
				{"a failure with the status 200", "", "", modeltest.FailLate, `the model's API responded (status 200): out of credits`},
				{"too much", "", "", modeltest.Endless, "the response of the model is larger than 16 MiB"},
			} {
				if tt.text == modeltest.Endless && strings.Contains(name, " ") { // it is slow, and these variants share its code
					continue
				}
				wrong := spec
				if tt.setting != "" {
					wrong.Metadata = maps.Clone(spec.Metadata)
					wrong.Metadata[tt.setting] = tt.value
				}
				_, err := converse(t.Context(), t, openModel(t, wrong), only(user(tt.text)))
				require.ErrorContains(t, err, tt.want, tt.name)
				require.NotContains(t, err.Error(), "sk-")
			}
		})
	}
	b := conversation.New(conversation.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
	for want, metadata := range map[string]map[string]string{
		`open conversation component model (conversation.openai/v1): the metadata "key" is missing: it is the key of the model's API`: {},
		`the metadata "endpoint" is "localhost": want a URL, such as "https://api.openai.com/v1"`:                                     {"key": "x", "endpoint": "localhost"},
		`the apiType azure needs the metadata "endpoint" and "apiVersion"`:                                                            {"key": "x", "apiType": "azure", "endpoint": "http://localhost"},
		`the metadata "api" is "assistants": want "chat" or "responses"`:                                                              {"key": "x", "api": "assistants"},
		`responseCacheTTL is "soon": want a duration, such as "10m"`:                                                                  {"key": "x", "cacheTTL": "soon"},
	} {
		require.ErrorContains(t, b.Components().Open(t.Context(), component.Spec{Name: "model", Type: "conversation.openai", Version: "v1", Metadata: metadata}), want)
	}
}

// A caller that leaves ends the request to the model, which would cost money.
func TestCallerLeaves(t *testing.T) {
	t.Parallel()
	server := modeltest.New(t)
	for name, spec := range models(server.URL) {
		t.Run(name, func(t *testing.T) {
			b := openModel(t, spec)
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() {
				_, err := converse(ctx, t, b, only(user(modeltest.Wait)))
				ended <- err
			}()
			<-server.Requests
			cancel()
			require.ErrorIs(t, <-ended, context.Canceled)
			<-server.Left
		})
	}
}

func TestCache(t *testing.T) {
	t.Parallel()
	server := modeltest.New(t)
	spec := models(server.URL)["ollama"]
	spec.Metadata["responseCacheTTL"] = "1h"
	b := openModel(t, spec)
	for range 3 {
		out, err := converse(t.Context(), t, b, only(user("hello")))
		require.NoError(t, err)
		require.Equal(t, "You said: hello", out.GetOutputs()[0].GetChoices()[0].GetMessage().GetContent())
	}
	_, err := converse(t.Context(), t, b, strings.TrimSuffix(only(user("hello")), "}")+`,"temperature":0.1}`)
	require.NoError(t, err)
	for range 2 {
		_, err = converse(t.Context(), t, b, only(user(modeltest.Fail)))
		require.Error(t, err, "errors are not kept")
	}
	require.Len(t, server.Requests, 4)
}

// slow responds after the time in the message.
type slow struct{ contrib.Conversation }

func (slow) Converse(ctx context.Context, in *contrib.Request) (*contrib.Response, error) {
	text := (*in.Message)[0].Parts[0].(llms.TextContent).Text
	duration, err := time.ParseDuration(text)
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(duration):
		return &contrib.Response{}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestSlowModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openModel(t, component.Spec{Name: "model", Type: "conversation.slow", Version: "v1"})
		_, err := converse(t.Context(), t, b, only(user("3h")))
		require.NoError(t, err)
	})
}
