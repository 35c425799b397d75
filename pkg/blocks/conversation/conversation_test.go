package conversation_test

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/conversation"
	"github.com/dapr/components-contrib/conversation/echo"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	conversation.Drivers.Register("conversation.echo", func(l *slog.Logger) contrib.Conversation { return echo.NewEcho(telemetry.ForDriver(l)) })
}

// newBlock returns a block with the model "echo", which returns the text that it gets.
func newBlock(t *testing.T) *conversation.Block {
	t.Helper()
	b := conversation.New(conversation.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
	require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "echo", Type: "conversation.echo", Version: "v1"}))
	return b
}

func serveHTTP(t *testing.T, b *conversation.Block) (url string) {
	t.Helper()
	server := httptest.NewServer(httpapi.New(httpapi.Options{Routes: b.Routes()}))
	t.Cleanup(server.Close) // waits for running requests
	return server.URL
}

func serveGRPC(t *testing.T, b *conversation.Block) runtimev1.DaprClient {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ended := make(chan error, 1)
	server := grpcapi.New(grpcapi.Options{Methods: []grpcapi.Methods{b.Methods()}, Grace: time.Minute})
	go func() { ended <- server.Serve(t.Context(), listener) }()
	t.Cleanup(func() { require.NoError(t, <-ended, "a call goes on after its caller has left") })
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return runtimev1.NewDaprClient(conn)
}

func post(t *testing.T, url, body string) (status int, response string) {
	t.Helper()
	res, err := http.Post(url, "application/json", strings.NewReader(body))
	require.NoError(t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	return res.StatusCode, string(text)
}

const tools = `"tools":[{"function":{"name":"weather","parameters":{"type":"object","properties":{"city":{"type":"string"}}}}},{"function":{"name":"time"}}]`

func user(text string) string { return `{"ofUser":{"content":[{"text":"` + text + `"}]}}` }

// responded is the response of the model "echo" to a text with that many words.
func responded(text, words, twice string) string {
	return `{"outputs":[{"choices":[{"finishReason":"stop","message":{"content":"` + text + `"}}],` +
		`"usage":{"completionTokens":"` + words + `","promptTokens":"` + words + `","totalTokens":"` + twice + `"}}]}`
}

func TestConverse(t *testing.T) {
	t.Parallel()
	b := newBlock(t)
	url, c := serveHTTP(t, b), serveGRPC(t, b)
	b.Components().NotOpen("late", errors.New("connection refused"))
	for name, tt := range map[string]struct {
		component, body string
		want            string // the response, or the error code and message
		status          int
	}{
		"one message": {"echo", `{"inputs":[{"messages":[` + user("hello there") + `]}]}`, responded("hello there", "2", "4"), 200},
		"all roles": {
			"echo", `{"inputs":[{"messages":[{"ofSystem":{"content":[{"text":"a"}]}},{"ofDeveloper":{"content":[{"text":"b"}]}}]},` +
				`{"messages":[` + user("c") + `,{"ofAssistant":{"name":"x","content":[{"text":"d"},{"text":"e"}]}}]}]}`, responded(`a\nb\nc\nd\ne`, "5", "10"), 200,
		},
		"the result of a tool": {
			"echo", `{"inputs":[{"messages":[{"ofTool":{"toolId":"7","name":"time","content":[{"text":"noon"}]}}]}]}`,
			responded(`Tool Response for tool ID '7' with name 'time': noon`, "10", "20"), 200,
		},
		"everything": {
			"echo", `{"contextId":"chat-1","inputs":[{"messages":[` + user("hi") + `]}],"metadata":{"a":"b"},"temperature":0.7,"responseFormat":{"type":"object"},` +
				`"parameters":{"max_tokens":{"@type":"type.googleapis.com/google.protobuf.Int64Value","value":"100"}},"promptCacheRetention":"86400s","toolChoice":"auto",` + tools + `}`,
			`{"contextId":"chat-1","outputs":[{"choices":[{"finishReason":"tool_calls","message":{"content":"hi","toolCalls":[` +
				`{"id":"0","function":{"name":"weather","arguments":"city"}},{"id":"1","function":{"name":"time"}}]}}],"usage":{"completionTokens":"1","promptTokens":"1","totalTokens":"2"}}]}`, 200,
		},
		"an unknown component": {"eccho", `{}`, `ERR_CONVERSATION_NOT_FOUND failed finding conversation component eccho`, 400},
		"not ready":            {"late", `{}`, `ERR_CONVERSATION_INVOKE conversation component late is declared but not ready: connection refused`, 500},
		"no input":             {"echo", `{"metadata":{"model":"x"}}`, `ERR_CONVERSATION_MISSING_INPUTS failed conversing with component echo: missing inputs in request`, 400},
		"no messages":          {"echo", `{"inputs":[{}]}`, `{"outputs":[{"choices":[{"finishReason":"stop","message":{}}],"usage":{}}]}`, 200},
		"a message without a role": {
			"echo", `{"inputs":[{"messages":[{}]}]}`,
			`ERR_CONVERSATION_INVALID_PARMS failed conversing with component echo: invalid params: message type cannot be nil: use ofUser, ofSystem, ofDeveloper, ofAssistant or ofTool`, 400,
		},
		"a tool call without a function": {
			"echo", `{"inputs":[{"messages":[{"ofAssistant":{"toolCalls":[{"id":"1"}]}}]}]}`,
			`ERR_CONVERSATION_INVALID_PARMS failed conversing with component echo: invalid params: tool types cannot be nil: a tool call needs a function`, 400,
		},
		"a tool of no kind":    {"echo", `{"inputs":[{"messages":[` + user("hi") + `]}],"tools":[{}]}`, responded("hi", "1", "2"), 200},
		"a name without tools": {"echo", `{"inputs":[{"messages":[` + user("hi") + `]}],"toolChoice":"time"}`, responded("hi", "1", "2"), 200},
		"a choice without tools": {
			"echo", `{"inputs":[{"messages":[` + user("hi") + `]}],"toolChoice":"required"}`,
			`ERR_CONVERSATION_INVALID_PARMS failed conversing with component echo: invalid params: tool choice must be 'auto', 'none', 'required', or a specific tool name matching the tools available to be used`, 400,
		},
		"an unknown tool": {
			"echo", `{"inputs":[{"messages":[` + user("hi") + `]}],"toolChoice":"wether",` + tools + `}`,
			`ERR_CONVERSATION_INVALID_PARMS failed conversing with component echo: invalid params: tool choice selected was not found. ` +
				`Must be 'auto', 'none', 'required', or a specific tool name matching the tools available to be used`, 400,
		},
	} {
		t.Run(name, func(t *testing.T) {
			code, response := post(t, url+"/v1.0-alpha2/conversation/"+tt.component+"/converse", tt.body)
			require.Equal(t, tt.status, code, response)
			var in runtimev1.ConversationRequestAlpha2
			require.NoError(t, protojson.Unmarshal([]byte(tt.body), &in))
			in.Name = tt.component
			out, err := c.ConverseAlpha2(t.Context(), &in)
			if tt.status == http.StatusOK {
				require.NoError(t, err)
				require.JSONEq(t, tt.want, response)
				require.JSONEq(t, tt.want, protojson.Format(out))
				return
			}
			errorCode, message, _ := strings.Cut(tt.want, " ")
			require.JSONEq(t, `{"errorCode":"`+errorCode+`","message":"`+message+`"}`, response)
			require.Equal(t, message, status.Convert(err).Message())
			require.Equal(t, tt.status == http.StatusBadRequest, status.Code(err) == codes.InvalidArgument)
		})
	}
}

func TestConverseAlpha1(t *testing.T) {
	t.Parallel()
	b := newBlock(t)
	url, c := serveHTTP(t, b)+"/v1.0-alpha1/conversation/echo/converse", serveGRPC(t, b)
	const parameters = `"parameters":{"n":{"@type":"type.googleapis.com/google.protobuf.Int64Value","value":"1"}}`
	for name, tt := range map[string]struct{ body, want string }{
		"one text":   {`{"inputs":[{"content":"hello"}]}`, `{"outputs":[{"result":"hello"}]}`},
		"all fields": {`{"contextID":"7","inputs":[{"content":"a","role":"system"},{"content":"b","role":"x"}],"temperature":1}`, `{"contextID":"7","outputs":[{"result":"a\nb"}]}`},
		"parameters": {`{"inputs":[{"content":"a"}],` + parameters + `}`, `{"outputs":[{"result":"a",` + parameters + `}]}`},
		"hidden":     {`{"inputs":[{"content":"ann@example.com","scrubPII":true},{"content":"bob@example.com"}]}`, `{"outputs":[{"result":"<EMAIL_ADDRESS>\nbob@example.com"}]}`},
	} {
		t.Run(name, func(t *testing.T) {
			code, response := post(t, url, tt.body)
			require.Equal(t, http.StatusOK, code, response)
			require.JSONEq(t, tt.want, response)
			in := runtimev1.ConversationRequest{}
			require.NoError(t, protojson.Unmarshal([]byte(tt.body), &in))
			in.Name = "echo"
			out, err := c.ConverseAlpha1(t.Context(), &in)
			require.NoError(t, err)
			var want runtimev1.ConversationResponse
			require.NoError(t, protojson.Unmarshal([]byte(tt.want), &want))
			require.True(t, proto.Equal(&want, out), "%v", out)
		})
	}
	code, response := post(t, url, `{"metadata":{"model":"x"}}`)
	require.Equal(t, http.StatusBadRequest, code)
	require.Contains(t, response, "ERR_CONVERSATION_MISSING_INPUTS")
}

func TestMaxTokensOfARequest(t *testing.T) {
	t.Parallel()
	api, requests := recorder(t, http.StatusOK, `{"choices":[{"message":{"content":"ok"}}],"stop_reason":"end_turn","status":"completed"}`)
	for _, tt := range []struct{ typ, api, field string }{
		{"openai", "chat", `"max_completion_tokens":`}, {"openai", "responses", `"max_output_tokens":`}, {"mistral", "", `"max_tokens":`}, {"anthropic", "", `"max_tokens":`},
	} {
		b := openModel(t, specOf(tt.typ, map[string]string{"key": "any", "endpoint": api, "api": tt.api, "maxTokens": "50", "responseCacheTTL": "1h"}))
		url := serveHTTP(t, b) + "/v1.0-alpha2/conversation/model/converse"
		for fields, want := range map[string]string{`"maxTokens":17`: "17", `"max_tokens":"99"`: "99", `"maxTokens":0`: "50"} {
			code, response := post(t, url, withFields("hi", fields))
			require.Equal(t, http.StatusOK, code, response)
			require.Len(t, requests, 1, "an answer with another limit is not taken from the cache")
			require.Contains(t, <-requests, tt.field+want)
		}
		code, response := post(t, url, withFields("hi", `"maxTokens":-1`))
		require.Equal(t, http.StatusBadRequest, code)
		require.Contains(t, response, "maxTokens is -1")

		req := new(runtimev1.ConversationRequestAlpha2)
		require.NoError(t, protojson.Unmarshal([]byte(`{"name":"model","inputs":[{"messages":[`+user("hi")+`]}]}`), req))
		req.ProtoReflect().SetUnknown([]byte{12 << 3, 23})
		_, err := serveGRPC(t, b).ConverseAlpha2(t.Context(), req)
		require.NoError(t, err)
		require.Contains(t, <-requests, tt.field+"23")
	}
}

// Over HTTP, each spelling of the flag works in each version: no personal data may pass by mistake.
func TestEverySpellingHidesPersonalData(t *testing.T) {
	t.Parallel()
	url := serveHTTP(t, newBlock(t))
	for _, flag := range []string{"scrubPII", "scrubPii", "scrub_pii"} {
		for _, body := range []string{`{"inputs":[{"messages":[` + user("ann@example.com") + `],"` + flag + `":true}]}`, `{"inputs":[{"messages":[` + user("ann@example.com") + `]}],"` + flag + `":true}`} {
			_, response := post(t, url+"/v1.0-alpha2/conversation/echo/converse", body)
			require.Contains(t, response, "\"<EMAIL_ADDRESS>\"", body)
		}
	}
	_, response := post(t, url+"/v1.0-alpha1/conversation/echo/converse", `{"inputs":[{"content":"ann@example.com"}],"scrubPii":true}`)
	require.Contains(t, response, "\"<EMAIL_ADDRESS>\"")
	code, _ := post(t, url+"/v1.0-alpha2/conversation/echo/converse", `{"inputs":[{"messages":[`+user("a")+`]}],"Inputs":[]}`)
	require.Equal(t, http.StatusOK, code)
}
