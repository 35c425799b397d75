package sdks

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const agentResources = `apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: model}
spec:
  type: conversation.openai
  version: v1
  metadata: [{name: endpoint, value: "http://127.0.0.1:%d"}, {name: key, value: unused}, {name: model, value: mock}]
---
# Dapr Agents keeps its conversations in the store with this name.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: agent-workflow}
spec:
  type: state.redis
  version: v1
  metadata: [{name: redisHost, value: %q}]
---
apiVersion: dapr.io/v1alpha1
kind: MCPServer
metadata: {name: warehouse}
spec: {endpoint: {streamableHTTP: {url: "http://127.0.0.1:%d", timeout: 2m}}}
`

// mockModel speaks OpenAI's API. It asks for the first tool that it is offered, and then repeats that tool's result.
func mockModel(t *testing.T, toolRequests *atomic.Int32) http.HandlerFunc {
	t.Helper()
	return func(w http.ResponseWriter, r *http.Request) {
		var req struct {
			Messages []struct {
				Role    string
				Content any
			}
			Tools []struct{ Function struct{ Name string } }
		}
		if !assert.NoError(t, json.NewDecoder(r.Body).Decode(&req)) {
			return
		}
		last := req.Messages[len(req.Messages)-1]
		reason, message := "stop", map[string]any{"role": "assistant", "content": fmt.Sprint("The warehouse says: ", last.Content)}
		if len(req.Tools) == 0 { // the agent ends with a summary for its memory
			message["content"] = `{"summary": "pears"}`
		} else if last.Role != "tool" {
			toolRequests.Add(1)
			reason, message = "tool_calls", map[string]any{"role": "assistant", "tool_calls": []any{map[string]any{
				"id": "call-1", "type": "function", "function": map[string]any{"name": req.Tools[0].Function.Name, "arguments": `{"item": "pears"}`},
			}}}
		}
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(map[string]any{"choices": []any{map[string]any{"finish_reason": reason, "message": message}}}))
	}
}

func TestDurableAgentGoesOnAfterAKill(t *testing.T) {
	tier.Second(t, "needs Dapr Agents")
	t.Parallel()
	var toolRequests, toolCalls atomic.Int32
	type order struct {
		Item string `json:"item"`
	}
	warehouse := mcp.NewServer(&mcp.Implementation{Name: "warehouse"}, nil)
	mcp.AddTool(warehouse, &mcp.Tool{Name: "count_stock", Description: "Counts an item."}, func(_ context.Context, _ *mcp.CallToolRequest, o order) (*mcp.CallToolResult, any, error) {
		if toolCalls.Add(1) == 1 {
			<-t.Context().Done()
		}
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "7 " + o.Item}}}, nil, nil
	})
	w := newWorld(t)
	given := rig.Given{Resources: fmt.Sprintf(agentResources, rig.ServeApp(t, mockModel(t, &toolRequests)), w.redis,
		rig.ServeApp(t, mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return warehouse }, nil)))}
	const workflow = "dapr.agents.clerk.workflow"
	start := func() (*app, *rig.Process) {
		sidecar := w.newApp("clerk", "", given)
		agent := sidecar.spawn(t, python(t, "agents", "agent.py"), "OTEL_SDK_DISABLED=true")
		// The imports alone can outlast the usual deadline on a busy machine.
		require.Eventually(t, func() bool { return strings.Contains(agent.Log(), "serves "+workflow) }, 3*time.Minute, 100*time.Millisecond)
		return sidecar, agent
	}

	sidecar, agent := start()
	sidecar.Call("POST", "/v1.0/workflows/dapr/"+workflow+"/start?instanceID=question", `{"task": "How many pears do we have?"}`).
		Is(t, http.StatusAccepted, `{"instanceID":"question"}`)
	agent.Await("the tool runs", func() bool { return toolCalls.Load() == 1 })
	sidecar.Kill()
	agent.Kill()

	sidecar, agent = start()
	var state string
	agent.Await("the agent has answered", func() bool {
		state = sidecar.Call("GET", "/v1.0/workflows/dapr/question", "").Body
		return strings.Contains(state, `"runtimeStatus":"COMPLETED"`) || strings.Contains(state, `"runtimeStatus":"FAILED"`)
	})
	require.Regexp(t, `"COMPLETED".*The warehouse says: .*7 pears`, state)
	assert.EqualValues(t, 1, toolRequests.Load(), "the model's first answer is stored")
	assert.EqualValues(t, 2, toolCalls.Load())
}
