package mcpclient_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpclient"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing/spantest"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

func TestSpansOfCalls(t *testing.T) {
	server, anything := newServer(), map[string]any{"type": "object"}
	addTool(server, "tell", func(_ context.Context, req *mcp.CallToolRequest) string {
		return fmt.Sprint("sunny ", req.Params.Meta["traceparent"], " ", req.Extra.Header.Get("X-Key"))
	})
	server.AddTool(&mcp.Tool{Name: "fail", InputSchema: anything}, func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		result := new(mcp.CallToolResult)
		result.SetError(errors.New("Rome is unknown"))
		return result, nil
	})
	server.AddTool(&mcp.Tool{Name: "refuse", InputSchema: anything}, func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return nil, &jsonrpc.Error{Code: -32602, Message: "no"}
	})
	url := serve(t, streamable(server, nil))
	c := connect(t, `streamableHTTP: {url: %q, headers: [{name: X-Key, secretKeyRef: {name: key}}]}`, url)
	spansOf := func(recordMessages bool) []zipkin.Span {
		ctx, tracer, finish := spantest.Start(t, recordMessages)
		for _, tool := range []string{"tell", "fail", "refuse"} {
			arguments := json.RawMessage(`{"city":"Rome"}`)
			ctx, span := mcpclient.StartSpan(ctx, tracer, "m", resource.MCPEndpoint{StreamableHTTP: &resource.MCPHTTP{URL: url}}, tool, "id7")
			result, err := c.Call(ctx, tool, arguments, "id7")
			span.End(c.Client, arguments, result, err)
		}
		return finish()
	}

	spans := spansOf(true)
	require.Equal(t, []string{"tools/call tell", "CLIENT", spantest.Parent}, []string{spans[0].Name, spans[0].Kind, spans[0].ParentID})
	require.Equal(t, map[string]string{
		"mcp.method.name": "tools/call", "mcp.protocol.version": "2025-11-25", "gen_ai.operation.name": "execute_tool", "gen_ai.tool.name": "tell",
		"gen_ai.tool.call.id": "id7", "dapr.gen_ai.component": "m", "network.transport": "tcp", "network.protocol.name": "http",
		"server.address": "127.0.0.1", "server.port": url[len("http://127.0.0.1:"):], "gen_ai.tool.call.arguments": `{"city":"Rome"}`,
		"gen_ai.tool.call.result": fmt.Sprintf(`{"content":[{"type":"text","text":"sunny 00-%s-%s-01 ***"}]}`, spans[0].TraceID, spans[0].ID),
	}, spans[0].Tags)
	require.Subset(t, spans[1].Tags, map[string]string{"error.type": "tool_error", "error": "Rome is unknown"})
	require.Equal(t, "-32602", spans[2].Tags["error.type"])

	spans = spansOf(false)
	require.Equal(t, "tool_error", spans[1].Tags["error.type"])
	require.NotRegexp(t, "Rome|sunny", fmt.Sprint(spans))
}
