package mocks

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// newSet returns a Set with the mocks web, rpc, mail, model and tools.
func newSet(tb testing.TB) *Set {
	tb.Helper()
	s := New(time.Now, func(string, ...any) {})
	tb.Cleanup(func() { assert.NoError(tb, s.Close()) })
	for name, kind := range map[string]Kind{"web": HTTPApp, "rpc": GRPCApp, "mail": Binding, "model": Model, "tools": MCPServer} {
		_, err := s.Serve(name, kind)
		require.NoError(tb, err)
	}
	return s
}

func add(s *Set, text string) error {
	var a Answer
	if err := json.Unmarshal([]byte(text), &a); err != nil {
		return err
	}
	return s.Add(a)
}

func TestWhichAnswerApplies(t *testing.T) {
	s := newSet(t)
	for _, fields := range []string{
		`"method": "a/b", "body": "replaced"`, `"method": "/a/b", "body": "exact"`, `"method": "a/b", "verb": "put", "body": "verb"`,
		`"method": "a/b*", "body": "long"`, `"method": "a/*", "body": "short"`, `"body": "any"`,
		`"method": "a/*", "count": 2, "body": "first"`, `"method": "a/b", "count": 1, "body": [2]`,
	} {
		require.NoError(t, add(s, `{"mock": "web", `+fields+`}`))
	}
	var got []string
	for _, r := range []Request{
		{Method: "z"}, {Method: "a/b"}, {Method: "a/b"}, {Method: "a/b"}, {Method: "a/b"}, {Method: "a/b", Verb: "PUT"},
		{Method: "a/bc"}, {Method: "a/c"}, {Method: "z", delivery: true}, {Method: "a/c", delivery: true},
	} {
		r.Mock = "web"
		a, err := s.receive(&r)
		require.NoError(t, err)
		got = append(got, string(a.data))
	}
	assert.Equal(t, []string{"any", "first", "first", "[2]", "exact", "verb", "long", "short", "", "short"}, got)

	require.NoError(t, s.Clear("mail"))
	_, err := s.receive(&Request{Mock: "web"})
	require.NoError(t, err)
	require.NoError(t, s.Clear("web"))
	_, err = s.receive(&Request{Mock: "web"})
	require.ErrorContains(t, err, "dapr test mock web --method")
}

func TestWrongAnswers(t *testing.T) {
	s := newSet(t)
	for text, want := range map[string]string{
		`{"mock": "wbe"}`:                                       "the mocks are: mail, model, rpc, tools, web",
		`{"mock": "web", "operation": "create"}`:                "is no binding",
		`{"mock": "mail", "method": "create"}`:                  "use operation and metadata",
		`{"mock": "web", "method": "a?b=c"}`:                    "has a query",
		`{"mock": "web", "count": -1}`:                          "is negative",
		`{"mock": "web", "status": 5}`:                          "the status 5",
		`{"mock": "rpc", "status": 17}`:                         "the status 17",
		`{"mock": "web", "headers": {"a": "b\r\nc: d"}}`:        "HTTP does not allow",
		`{"mock": "web", "body": 1, "bodyBase64": "AA=="}`:      "give only one",
		`{"mock": "web", "delay": "2"}`:                         "the delay",
		`{"mock": "web", "delay": "11m"}`:                       "at most 10m",
		`{"mock": "web", "toolCalls": [{"name": "a"}]}`:         "is no model",
		`{"mock": "web", "description": "a"}`:                   "is no MCPServer",
		`{"mock": "model", "method": "a"}`:                      "select its calls with contains",
		`{"mock": "model", "toolCalls": [{}]}`:                  "toolCalls[0] has no name",
		`{"mock": "tools", "verb": "GET"}`:                      "name its tool in method",
		`{"mock": "tools", "method": "a*", "description": "a"}`: "the whole name",
		`{"mock": "tools", "method": "a", "inputSchema": {}}`:   `"type": "object"`,
	} {
		err := add(s, text)
		require.ErrorIs(t, err, testops.ErrInvalid, text)
		require.ErrorContains(t, err, want)
	}
}

func TestAnswersOfAFile(t *testing.T) {
	answers, err := parseAnswers("a.yaml", []byte(`
- {mock: model, toolCalls: [{name: weather}], count: 1}
- {mock: model, body: any}
- {mock: model, contains: sun, body: short}
- {mock: model, contains: sunny, body: {day: 2026-01-02, 7: <b>}}
`))
	require.NoError(t, err)
	s := newSet(t)
	require.NoError(t, s.Start(answers))
	ask := func(last string) testapi.Choice {
		prompt := testapi.Prompt{Messages: []testapi.PromptMessage{{Content: "sunny"}, {Content: last}}}
		a, err := s.reply(t.Context(), requestOf("model", "app", testapi.Question{Prompt: prompt}))
		require.NoError(t, err)
		return a.completion(prompt).Choices[0]
	}
	for range 2 {
		assert.Equal(t, []testapi.ToolCall{{Name: "weather", Arguments: "{}"}}, ask("sunny").ToolCalls)
		assert.Equal(t, []string{"any", "short", `{"7":"<b>","day":"2026-01-02"}`}, []string{ask("rain").Content, ask("sun").Content, ask("is sunny").Content})
		require.NoError(t, add(s, `{"mock": "model", "body": "until the reset"}`))
		s.Reset()
	}

	for text, want := range map[string]string{
		"mock: model":                        "a.yaml:1: want a list",
		"- {mock: model}\n- {mock: a, b: c}": `a.yaml:2: json: unknown field "b"`,
		"- {body: a}":                        `lacks the field "mock"`,
		"# nothing":                          "has no answers",
		"- [":                                "a.yaml: line",
	} {
		_, err := parseAnswers("a.yaml", []byte(text))
		require.ErrorContains(t, err, want)
	}
	answers, err = parseAnswers("a.yaml", []byte("\n- {mock: model, verb: GET}"))
	require.NoError(t, err)
	require.ErrorContains(t, s.Start(answers), "a.yaml:2: ")
}

func FuzzParseAnswers(f *testing.F) {
	f.Add("- &a {mock: model, toolCalls: [{name: a, arguments: {b: 1}}]}\n- {<<: *a, count: 1}\n---\n")
	f.Add(`[{"mock": "tools", "method": "a", "inputSchema": {"type": "object"}}]`)
	s := newSet(f)
	f.Fuzz(func(t *testing.T, text string) {
		answers, _ := parseAnswers("a.yaml", []byte(text))
		if err := s.Start(answers); err != nil {
			require.ErrorIs(t, err, testops.ErrInvalid)
		}
		require.NoError(t, s.Clear(""))
	})
}

func TestTools(t *testing.T) {
	s := newSet(t)
	for _, fields := range []string{
		`"method": "a", "description": "first", "inputSchema": {"type": "object", "required": ["b"]}`,
		`"method": "a", "count": 1, "body": "text"`, `"method": "a", "count": 1, "body": {"content":"data"}`,
		`"method": "a", "count": 1, "body": {"content": [{"type": "image"}]}`, `"method": "a", "count": 1, "status": 500, "body": "broken"`,
	} {
		require.NoError(t, add(s, `{"mock": "tools", `+fields+`}`))
	}
	asJSON := func(value any) string {
		text, err := json.Marshal(value)
		require.NoError(t, err)
		return string(text)
	}
	call := func() string {
		return asJSON(s.callTool(t.Context(), requestOf("tools", "app", testapi.Question{Tool: "a"})))
	}
	assert.JSONEq(t, `{"content": [{"type": "text", "text": "text"}]}`, call())
	assert.JSONEq(t, `{"content": [{"type": "text", "text": "{\"content\":\"data\"}"}], "structuredContent": {"content": "data"}}`, call())
	assert.JSONEq(t, `{"content": [{"type": "image"}]}`, call())
	assert.JSONEq(t, `{"content": [{"type": "text", "text": "broken"}], "isError": true}`, call())
	assert.Contains(t, call(), "has no answer")
	assert.JSONEq(t, `{"tools": [{"name": "a", "description": "first", "inputSchema": {"type": "object", "required": ["b"]}}]}`, asJSON(s.listTools("tools")))
}

func TestDelayEndsWithTheCall(t *testing.T) {
	s := newSet(t)
	require.NoError(t, add(s, `{"mock": "mail", "delay": "10m"}`))
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err := s.reply(ctx, &Request{Mock: "mail"})
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestLimits(t *testing.T) {
	s := newSet(t)
	for range maxAnswers {
		require.NoError(t, s.Add(Answer{Mock: "web", Count: 1}))
	}
	require.ErrorContains(t, s.Add(Answer{Mock: "web", Count: 1}), "the limit")

	content := contentOf([]byte("a" + strings.Repeat("é", testapi.MaxContent)))
	assert.True(t, content.Truncated)
	assert.Len(t, content.Body, testapi.MaxContent-1)
	for range 70 {
		_, err := s.receive(&Request{Mock: "web", Content: content})
		require.NoError(t, err)
	}
	record, err := s.Received("")
	require.NoError(t, err)
	assert.Equal(t, [2]int{64, 6}, [2]int{len(record.Items), record.Dropped})
}

func TestServersNeedTheToken(t *testing.T) {
	s := newSet(t)
	for name, kind := range map[string]Kind{"web": HTTPApp, "mail": Binding, "model": Model, "tools": MCPServer} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, fmt.Sprintf("http://127.0.0.1:%d", s.mocks[name].ports[kind]), nil)
		require.NoError(t, err)
		res, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		assert.Equal(t, http.StatusUnauthorized, res.StatusCode)
	}
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", s.mocks["rpc"].ports[GRPCApp]), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	assert.Equal(t, codes.Unauthenticated, status.Code(conn.Invoke(t.Context(), "/a.B/C", new(emptypb.Empty), new(emptypb.Empty))))
}
