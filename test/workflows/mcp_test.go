package workflows

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/task"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const greet, listTools = "dapr.internal.mcp.tools.CallTool.greet", "dapr.internal.mcp.tools.ListTools"

type greeting struct {
	Name string `json:"name"`
}

func greetingOf(name string) map[string]greeting { return map[string]greeting{"arguments": {name}} }

// serveGreet serves the tool greet, whose result comes from f, and returns its port.
func serveGreet(t *testing.T, f func(req *mcp.CallToolRequest, name string) string) int {
	t.Helper()
	s := mcp.NewServer(&mcp.Implementation{Name: "test"}, nil)
	mcp.AddTool(s, &mcp.Tool{Name: "greet"}, func(_ context.Context, req *mcp.CallToolRequest, g greeting) (*mcp.CallToolResult, any, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: f(req, g.Name)}}}, nil, nil
	})
	return rig.ServeApp(t, mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return s }, nil))
}

func hello(_ *mcp.CallToolRequest, name string) string { return "hello " + name }

func mcpServer(port int, more string) string {
	return fmt.Sprintf("---\napiVersion: dapr.io/v1alpha1\nkind: MCPServer\nmetadata: {name: tools}\nspec: {endpoint: {streamableHTTP: {url: 'http://127.0.0.1:%d'}}, %s}\n", port, more)
}

func completedWith(text string) string {
	return `COMPLETED {"content":[{"type":"text","text":"` + text + `"}]}`
}

func TestMCPServerFollowsItsFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "tools.yaml")
	a := startApp(rig.NewMachine(t), "agent", rig.Given{Args: []string{"--resources-path", dir}})
	const listed = `"mcpServers":[{"name":"tools"}]`
	replaceFile(t, file, mcpServer(serveGreet(t, hello), ""))
	a.waitMetadata(listed, true)
	require.Regexp(t, `^COMPLETED {"tools":\[{.*"name":"greet"`, a.result(a.run(listTools)))
	require.Equal(t, completedWith("hello Ada"), a.result(a.run(greet, api.WithInput(greetingOf("Ada")))))
	require.Contains(t, a.result(a.run(greet)), `missing required arguments: name"}],"isError":true}`)
	require.Regexp(t, `^FAILED .* is not registered: .*did you mean greet\?`, a.result(a.run(greet+"s")))
	require.Zero(t, a.workers())

	other := serveGreet(t, func(*mcp.CallToolRequest, string) string { return "hi" })
	replaceFile(t, file, mcpServer(other, ""))
	a.Await("the other server responds", func() bool { return a.result(a.run(greet, api.WithInput(greetingOf("Ada")))) == completedWith("hi") })

	a.work(code{})
	require.NoError(t, os.Remove(file))
	a.waitMetadata(listed, false)
	require.Contains(t, a.result(a.run(listTools)), `the app agent has no MCPServer "tools"`)
}

func TestMCPServerDoesNotHideAMissingWorker(t *testing.T) {
	tier.Second(t, "waits for a symptom")
	t.Parallel()
	dir := t.TempDir()
	replaceFile(t, filepath.Join(dir, "tools.yaml"), mcpServer(serveGreet(t, hello), ""))
	a := startApp(rig.NewMachine(t), "agent", rig.Given{Args: []string{"--resources-path", dir}})
	require.Contains(t, a.result(a.run(listTools)), "COMPLETED")
	a.run("order")
	a.waitSymptom("no-worker")
}

func TestMCPServerThatIsDown(t *testing.T) {
	t.Parallel()
	down := rig.ServeApp(t, http.NotFoundHandler())
	dir := t.TempDir()
	write := func(more string) {
		text := strings.Replace(mcpServer(down, more), "'}", "', timeout: 1s}", 1)
		replaceFile(t, filepath.Join(dir, "tools.yaml"), text)
	}
	write("ignoreErrors: true")
	a := startApp(rig.NewMachine(t), "agent", rig.Given{Args: []string{"--resources-path", dir}})
	require.Contains(t, a.result(a.run(listTools)), "FAILED the MCPServer tools: not connected after 1s")
	write("")
	a.Await("the sidecar is not ready", func() bool {
		return strings.Contains(a.Call("GET", "/v1.0/healthz/outbound", "").Body, "MCP server tools: connect: the server responds with 404")
	})
}

func TestMCPHooksOfAGateway(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	signed := configuration("{features: [{name: WorkflowHistorySigning, enabled: true}]}")
	startApp(m, "gateway", withMTLS(m, rig.Given{Config: signed, Resources: sqliteStore(m) + mcpServer(serveGreet(t, hello),
		"middleware: {beforeCallTool: [{workflow: {workflowName: check, appID: agent}, mutate: true}]}")}))
	a := startApp(m, "agent", withMTLS(m, rig.Given{Config: signed}))
	a.work(code{workflows: map[string]task.Workflow{
		"check": func(ctx *task.WorkflowContext) (any, error) {
			var in struct{ Arguments greeting }
			if err := ctx.GetInput(&in); err != nil || in.Arguments.Name == "Eve" {
				return nil, errors.New("not for her")
			}
			return greetingOf(strings.ToUpper(in.Arguments.Name)), nil
		},
		"ask": func(ctx *task.WorkflowContext) (result any, err error) {
			var name string
			err = errors.Join(ctx.GetInput(&name),
				ctx.CallChildWorkflow(greet, task.WithChildWorkflowAppID("gateway"), task.WithChildWorkflowInput(greetingOf(name))).Await(&result))
			return result, err
		},
		"around": func(ctx *task.WorkflowContext) (any, error) {
			return nil, ctx.CallActivity("dapr.internal.mcp.tools.call-tool", task.WithActivityAppID("gateway"), task.WithActivityInput(greetingOf("Eve"))).Await(nil)
		},
	}})
	require.Contains(t, a.result(a.run("ask", api.WithInput("Ada"))), `"text":"hello ADA"`)
	require.Contains(t, a.result(a.run("ask", api.WithInput("Eve"))), `"text":"the beforeCallTool hook check: not for her"`)
	require.Regexp(t, "^FAILED .* is reserved", a.result(a.run("around")))
}

func TestMCPCallIsRepeatedAfterAKill(t *testing.T) {
	t.Parallel()
	ids := make(chan any, 10)
	var calls atomic.Int32
	m := rig.NewMachine(t)
	g := rig.Given{Resources: sqliteStore(m) + mcpServer(serveGreet(t, func(req *mcp.CallToolRequest, name string) string {
		if ids <- req.Params.Meta["io.dapr/callId"]; calls.Add(1) == 1 {
			<-t.Context().Done()
		}
		return hello(req, name)
	}), "")}
	a := startApp(m, "agent", g)
	id := a.run(greet, api.WithInput(greetingOf("Ada")))
	first := rig.Next(t, ids)
	a.Kill()
	require.Equal(t, completedWith("hello Ada"), startApp(m, "agent", g).result(id))
	require.NotEmpty(t, first)
	require.Equal(t, first, rig.Next(t, ids))
}

// The instances of the app would wait at a replica that has only the built-in workflows.
func TestMCPReplicaWithoutAWorkerYields(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	g := rig.Given{Resources: sqliteStore(m) + mcpServer(serveGreet(t, hello), "")}
	idle, busy := startApp(m, "agent", g), startApp(m, "agent", g)
	idle.Await("it owns instances", func() bool {
		about, err := idle.GetMetadata(idle.ctx(), new(runtimev1.GetMetadataRequest))
		return err == nil && len(about.GetActorRuntime().GetActiveActors()) > 0
	})
	stop := busy.work(code{workflows: map[string]task.Workflow{"own": func(*task.WorkflowContext) (any, error) { return 1, nil }}})
	var ids []api.InstanceID
	for range 16 {
		ids = append(ids, idle.run("own"))
	}
	for _, id := range ids {
		require.Equal(t, "COMPLETED 1", idle.result(id))
	}
	stop()
	busy.Stop()
	require.Equal(t, completedWith("hello Ada"), idle.result(idle.run(greet, api.WithInput(greetingOf("Ada")))))
}
