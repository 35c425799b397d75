package conversation_test

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
	"github.com/hyperdapr/dapr/pkg/drivers/conversation/modeltest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// recorder starts an API that gives every request the same response. It records the address, the key and the body.
func recorder(t *testing.T, status int, response string) (url string, requests chan string) {
	t.Helper()
	requests = make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.RequestURI + " " + r.Header.Get("Authorization") + r.Header.Get("Api-Key") + r.Header.Get("X-Api-Key") + " " + string(body)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, response)
	}))
	t.Cleanup(server.Close)
	return server.URL, requests
}

func specOf(typ string, settings map[string]string) component.Spec {
	return component.Spec{Name: "model", Type: "conversation." + typ, Version: "v1", Metadata: settings}
}

// withFields adds fields to a request with one message.
func withFields(text, fields string) string {
	return strings.TrimSuffix(only(user(text)), "}") + "," + fields + "}"
}

// Settings of conversation.anthropic: key, model, endpoint, maxTokens, reasoningEffort, cacheTTL, responseCacheTTL, apiType.
// Settings of conversation.deepseek: key, model, endpoint, maxTokens, reasoningEffort, cacheTTL, responseCacheTTL.
// Settings of conversation.googleai: key, model, endpoint, maxTokens, reasoningEffort, cacheTTL, responseCacheTTL.
// Settings of conversation.huggingface: key, model, endpoint, maxTokens, reasoningEffort, cacheTTL, responseCacheTTL.
// Settings of conversation.mistral: key, model, endpoint, maxTokens, reasoningEffort, cacheTTL, responseCacheTTL.
// Settings of conversation.ollama: key, model, endpoint, maxTokens, reasoningEffort, cacheTTL, responseCacheTTL.
// Settings of conversation.openai: key, model, endpoint, maxTokens, reasoningEffort, cacheTTL, responseCacheTTL, apiType, apiVersion, api, useResponsesAPI.
func TestSettings(t *testing.T) {
	t.Parallel()
	url, requests := recorder(t, http.StatusOK, `{"choices":[{"message":{"content":"ok"}}],"stop_reason":"end_turn","status":"completed"}`)
	const chat, usual = "/base/chat/completions?team=a%20b Bearer k@y ", `"max_tokens":2000000,"reasoning_effort":"high"`
	for _, tt := range []struct {
		typ          string
		more         map[string]string
		start, field string
	}{
		{"deepseek", nil, chat, usual}, {"googleai", nil, chat, usual}, {"huggingface", nil, chat, usual}, {"mistral", nil, chat, usual}, {"ollama", nil, chat, usual},
		{"openai", nil, chat, `"max_completion_tokens":2000000,"reasoning_effort":"high"`},
		{"openai", map[string]string{"api": "responses"}, "/base/responses?team=a%20b Bearer k@y ", `"max_output_tokens":2000000,"reasoning":{"effort":"high"}`},
		{"openai", map[string]string{"useResponsesAPI": "true"}, "/base/responses?team=a%20b Bearer k@y ", `"store":false`},
		{"openai", map[string]string{"useResponsesAPI": "false"}, chat, `"max_completion_tokens":2000000`},
		{
			"openai", map[string]string{"apiType": "Azure", "apiVersion": "2025-01-01"},
			"/base/openai/deployments/org%2Fm/chat/completions?team=a%20b&api-version=2025-01-01 k@y ", `"max_completion_tokens":2000000`,
		},
		{"anthropic", nil, "/base/messages?team=a%20b k@y ", `"output_config":{"effort":"high"},"thinking":{"type":"adaptive"}`},
		{"anthropic", map[string]string{"apiType": "foundry"}, "/base/messages?team=a%20b k@y ", `"max_tokens":2000000`},
	} {
		for _, cache := range []string{"cacheTTL", "responseCacheTTL"} {
			settings := map[string]string{
				"key": "k@y", "model": "org/m", "endpoint": url + "/base/?team=a%20b", "maxTokens": "2000000", "reasoningEffort": "High", cache: "1h",
			}
			maps.Copy(settings, tt.more)
			b := openModel(t, specOf(tt.typ, settings))
			for range 2 {
				_, err := converse(t.Context(), t, b, only(user("hi")))
				require.NoError(t, err, tt.typ)
			}
			require.Len(t, requests, 1, "the second answer is from the cache")
			sent := <-requests
			require.Contains(t, sent, tt.start+`{"model":"org/m"`)
			require.Contains(t, sent, tt.field)
		}
	}
	b := conversation.New(conversation.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
	err := b.Components().Open(t.Context(), specOf("anthropic", map[string]string{"key": "k@y", "apiType": "foundry"}))
	require.ErrorContains(t, err, `the apiType foundry needs the metadata "endpoint"`, "its key must not go to Anthropic")
	err = b.Components().Open(t.Context(), specOf("openai", map[string]string{"key": "k@y", "endpoint": url, "api": "chat", "useResponsesAPI": "true"}))
	require.ErrorContains(t, err, "remove one of them")
}

func TestEffortOfARequest(t *testing.T) {
	t.Parallel()
	effort := func(level string) string { return `,"metadata":{"reasoningEffort":"` + level + `"}` }
	_, sent := newScripted(t, "openai", "m").ask(user("hi"), effort("low"), openAIText)
	require.Contains(t, sent, `"reasoning_effort":"low"`)
	_, sent = newScripted(t, "anthropic", "m").ask(user("hi"), effort("none"), anthropicText)
	require.Contains(t, sent, `}]}],"thinking":{"type":"disabled"}}`)
	_, sent = newScripted(t, "deepseek", "").ask(user("hi"), effort("high"), openAIText)
	require.Contains(t, sent, `}],"reasoning_effort":"high"}`, "even the default model thinks")
	_, sent = newScripted(t, "deepseek", "m").ask(user("hi"), effort("none"), openAIText)
	require.Contains(t, sent, `}],"thinking":{"type":"disabled"}}`)
}

func TestOnlyARefusedTemperatureIsLeftOut(t *testing.T) {
	t.Parallel()
	server := modeltest.New(t)
	for name, refuses := range map[string]bool{"openai": false, "anthropic": false, "openai with reasoning": true, "only responses": true, "anthropic with reasoning": true} {
		b := openModel(t, models(server.URL)[name])
		_, err := converse(t.Context(), t, b, withFields("hi", `"temperature":0.5`))
		require.NoError(t, err, name)
		require.Equal(t, !refuses, strings.Contains(<-server.Requests, `"temperature":0.5`), name)
		if name == "openai with reasoning" {
			_, err = converse(t.Context(), t, b, withFields("hi", `"temperature":0.5,"metadata":{"reasoningEffort":"none"}`))
			require.NoError(t, err)
			require.Contains(t, <-server.Requests, `"temperature":0.5`)
		}
	}

	url, requests := recorder(t, http.StatusBadRequest, `{"error":{"message":"temperature: no"}}`)
	b := openModel(t, specOf("anthropic", map[string]string{"key": "any", "endpoint": url}))
	for _, tt := range []struct {
		temperature string
		total       int
	}{{"7", 1}, {"0.5", 3}, {"0.5", 4}} { // out of range, refused, and known to be refused
		_, err := converse(t.Context(), t, b, withFields("hi", `"temperature":`+tt.temperature))
		require.ErrorContains(t, err, "temperature: no")
		require.Len(t, requests, tt.total)
	}
}

func TestResponsesAPI(t *testing.T) {
	t.Parallel()
	server := modeltest.New(t)
	spec := models(server.URL)["openai with reasoning"]
	b := openModel(t, spec)
	send := func(request string) string {
		_, err := converse(t.Context(), t, b, request)
		require.NoError(t, err)
		return <-server.Requests
	}
	require.Contains(t, send(only(user("hi"))), `"messages"`, "the chat API serves this")
	sent := send(withFields("Rome?", tools))
	require.Contains(t, sent, `"store":false`)
	require.Contains(t, sent, `"strict":false`)
	turn := strings.ReplaceAll(toolTurn, "c1", "call_1")
	require.Contains(t, send(only(user("Rome?")+turn)), `"encrypted_content"`, "the model gets its reasoning back")
	require.NotContains(t, send(only(user("Oslo?")+turn)), `"encrypted_content"`)
	require.Contains(t, send(withFields("hi", `"responseFormat":{"type":"object","name":"place","strict":true}`)),
		`"text":{"format":{"name":"place","schema":{"type":"object"},"strict":true,"type":"json_schema"}}`)
	out, err := converse(t.Context(), t, b, only(user(modeltest.Finish+"max_output_tokens")))
	require.NoError(t, err)
	require.Equal(t, "length", out.GetOutputs()[0].GetChoices()[0].GetFinishReason())

	spec.Metadata["api"] = "chat"
	_, err = converse(t.Context(), t, openModel(t, spec), withFields("Rome?", tools))
	require.ErrorContains(t, err, "Function tools with reasoning_effort are not supported")
}

func TestErrorsWithTheStatus200(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		response, want string
		final          bool
	}{
		{`{"error":"no such model"}`, "(status 200): no such model", true},
		{`{"error":{"code":402,"message":"no credits"}}`, "(status 402): no credits", true},
		{`{"status":"failed","output":[],"error":{"code":"server_error","message":"try again"}}`, "(status 500): try again", false},
		{`{"type":"error","error":{"type":"overloaded_error","message":"Overloaded"}}`, "(status 503): Overloaded", false},
		{`{"choices":[{"finish_reason":"error","error":{"code":502,"message":"cut off"}}]}`, "(status 502): cut off", false},
		{`{"message":"quota used up"}`, "the model returned no answer: quota used up", false},
		{`maintenance`, ": maintenance", false},
	} {
		url, _ := recorder(t, http.StatusOK, tt.response)
		for _, typ := range []string{"openai", "anthropic"} {
			_, err := converse(t.Context(), t, openModel(t, specOf(typ, map[string]string{"key": "any", "endpoint": url})), only(user("hi")))
			require.ErrorContains(t, err, tt.want)
			require.Equal(t, tt.final, modelapi.IsFinal(err), tt.response)
		}
	}
}
