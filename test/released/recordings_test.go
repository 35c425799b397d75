//go:build linux

package released

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// recordingsFixture is a directory that "dapr test --record" has written.
const recordingsFixture = "recordings"

// recordedResources are a model and an HTTPEndpoint at one URL, an MCP server, and a store for its workflows.
const recordedResources = `apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: assistant}
spec: {type: conversation.openai, version: v1, metadata: [{name: endpoint, value: %[1]q}, {name: key, value: s3cret-key}, {name: model, value: small}]}
---
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: bank}
spec: {baseUrl: %[1]q}
---
apiVersion: dapr.io/v1alpha1
kind: MCPServer
metadata: {name: weather}
spec: {endpoint: {stdio: {command: sh, args: [weather.sh]}}}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: store}
spec: {type: state.in-memory, version: v1, metadata: [{name: actorStateStore, value: "true"}]}
`

// weatherServer is the MCP server. Only the recording has it.
const weatherServer = `while read -r line; do
	case $line in
	*'"initialize"'*) result='"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"weather","version":"1"}' ;;
	*'"tools/list"'*) result='"tools":[{"name":"forecast","inputSchema":{"type":"object"}}]' ;;
	*'"tools/call"'*) result='"content":[{"type":"text","text":"rain"}]' ;;
	*) continue ;;
	esac
	id=${line#*'"id":'}
	echo '{"jsonrpc":"2.0","id":'${id%%,*}',"result":{'"$result"'}}'
done
`

// recordedServer returns the model and the bank. Only the recording has them.
func recordedServer() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/chat/completions", func(w http.ResponseWriter, r *http.Request) {
		choice := `"finish_reason":"tool_calls","message":{"role":"assistant","tool_calls":[{"id":"c1","type":"function","function":{"name":"forecast","arguments":"{\"city\":\"Rome\"}"}}]}`
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "rain") {
			choice = `"finish_reason":"stop","message":{"role":"assistant","content":"Take a hat."}`
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"model":"small","choices":[{%s}],"usage":{"prompt_tokens":5,"completion_tokens":3,"total_tokens":8}}`, choice)
	})
	var payments atomic.Int32
	mux.HandleFunc("/payments", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("X-Branch", "north")
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"number":%d,"sum":12345678901234567890}`, payments.Add(1))
	})
	mux.HandleFunc("/logo", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "\x00\xff\x01") })
	return mux
}

func TestRecordingsAreReplayed(t *testing.T) {
	t.Parallel()
	if *record != "" {
		m := newMachine(t)
		m.write("weather.sh", weatherServer)
		m.checkRecordedCalls("--record", recordedServer())
		fixture := filepath.Join("testdata", *record, recordingsFixture)
		require.NoError(t, os.RemoveAll(fixture))
		require.NoError(t, os.CopyFS(fixture, os.DirFS(m.path(recordingsFixture))))
	}
	fixtures, err := filepath.Glob(filepath.Join("testdata", cmp.Or(*record, "*"), recordingsFixture))
	require.NoError(t, err)
	require.NotEmpty(t, fixtures)
	for _, fixture := range fixtures {
		t.Run(filepath.Base(filepath.Dir(fixture)), func(t *testing.T) {
			t.Parallel()
			m := newMachine(t)
			require.NoError(t, os.CopyFS(m.path(recordingsFixture), os.DirFS(fixture)))
			m.checkRecordedCalls("--replay", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				t.Errorf("the replay has called %s", r.URL)
			}))
		})
	}
}

// checkRecordedCalls makes the calls of the fixture under "dapr test" with a flag, so its requests must stay as they are.
func (m *machine) checkRecordedCalls(mode string, upstream http.Handler) {
	t := m.t
	server := httptest.NewServer(upstream)
	defer server.Close()
	m.output("dapr", "init", "--slim")
	m.write("resources/all.yaml", fmt.Sprintf(recordedResources, server.URL))
	shop, api, variables := m.environment(m.output("dapr", "test", "up", "--app-id", "shop", "--resources-path", "resources", mode, recordingsFixture))
	m.env = variables
	defer m.output("dapr", "test", "down") // it fails if a request was not recorded

	// The password is stored as {{any}}, so the replay may send another.
	pay := func(s *sidecar, number int) {
		got := s.call(http.MethodPost, "/v1.0/invoke/bank/method/payments?currency=eur", fmt.Sprintf(`{"amount":30,"password":"s3cret%s"}`, mode))
		assert.Equal(t, http.StatusCreated, got.status)
		assert.Equal(t, "north", got.header.Get("X-Branch"))
		want := fmt.Sprintf(`{"number":%d,"sum":12345678901234567890}`, number)
		assert.Equal(t, want, got.body, "the body keeps its spacing and its digits")
	}
	pay(shop, 1)
	namedShop, namedAPI, _ := m.environment(api.call(http.MethodPost, "/environments", `{"name":"named"}`).body)
	pay(namedShop, 2) // a named environment has its own sequence of responses
	namedAPI.call(http.MethodDelete, "/environment", `{"passed":true}`)
	pay(shop, 3)
	assert.Equal(t, "\x00\xff\x01", shop.call(http.MethodGet, "/v1.0/invoke/bank/method/logo", "").body)
	assert.Equal(t, http.StatusNotFound, shop.try(http.MethodGet, "/v1.0/invoke/bank/method/missing", "").status)

	converse := func(messages string) []string {
		var response any
		body := fmt.Sprintf(`{"inputs":[{"messages":[%s]}],"tools":[{"function":{"name":"forecast","parameters":{"type":"object"}}}],"temperature":0.5}`, messages)
		require.NoError(t, json.Unmarshal([]byte(shop.call(http.MethodPost, "/v1.0-alpha2/conversation/assistant/converse", body).body), &response))
		return jsonValues("", response)
	}
	const question, choice = `{"ofUser":{"content":[{"text":"What do I wear in Rome?"}]}}`, ".outputs.0.choices.0"
	assert.Subset(t, converse(question), []string{
		choice + ".finishReason tool_calls", choice + ".message.toolCalls.0.function.name forecast", choice + `.message.toolCalls.0.function.arguments {"city":"Rome"}`,
	})
	assert.Subset(t, converse(question+`,{"ofAssistant":{"toolCalls":[{"id":"c1","function":{"name":"forecast","arguments":"{\"city\":\"Rome\"}"}}]}},
		{"ofTool":{"toolId":"c1","name":"forecast","content":[{"text":"rain"}]}}`), []string{
		choice + ".finishReason stop", choice + ".message.content Take a hat.", ".outputs.0.usage.totalTokens 8",
	})

	for workflow, want := range map[string]string{"ListTools": "forecast", "CallTool.forecast": "rain"} {
		id := strings.ReplaceAll(workflow, ".", "_")
		shop.call(http.MethodPost, "/v1.0/workflows/dapr/dapr.internal.mcp.weather."+workflow+"/start?instanceID="+id, `{"arguments":{"city":"Rome"}}`)
		var instance struct{ RuntimeStatus, Output string }
		eventually.True(t, func() bool {
			shop.get(instances+"/"+id, &instance)
			return slices.Contains([]string{"COMPLETED", "FAILED"}, instance.RuntimeStatus)
		}, "the workflow %s ends", id)
		assert.Contains(t, instance.Output, `"`+want+`"`)
	}
}

// environment returns the sidecar of the app shop, the test API and the variables of an environment, from its JSON.
func (m *machine) environment(text string) (shop, api *sidecar, env []string) {
	var variables map[string]string
	require.NoError(m.t, json.Unmarshal([]byte(text), &variables))
	for name, value := range variables {
		if value != "" {
			env = append(env, name+"="+value)
		}
	}
	return &sidecar{t: m.t, url: variables["DAPR_TEST_HTTP_SHOP"]}, &sidecar{t: m.t, url: variables["DAPR_TEST_URL"], token: variables["DAPR_TEST_TOKEN"]}, env
}
