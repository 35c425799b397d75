package sdks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/javaapp"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const retryThenStall = `apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: config}
spec: {workflow: {activityRetries: [{maxAttempts: 3, interval: 500ms}], onFailure: [{action: stall}]}}
`

func TestOrdersGoOnAfterAnOutage(t *testing.T) {
	tier.Second(t, "needs the SDKs of three languages")
	t.Parallel()
	workers := map[string][]string{
		"python":          python(t, "1.19", "outage.py"),
		"javascript-3.18": javascript(t, "3.18", "outage.mjs"),
		"javascript-3.19": javascript(t, "3.19", "outage.mjs"),
		"java":            javaapp.Compile(t, "java").Command("Outage"),
	}
	for name, worker := range workers {
		t.Run(name, func(t *testing.T) {
			const orders = 200
			given := rig.Given{Config: retryThenStall}
			s := newShop(t, given)
			down := filepath.Join(t.TempDir(), "down")
			var wantRuns []string
			place := func(from, to int) {
				for n := from; n < to; n++ {
					id := fmt.Sprint("o", n)
					s.start("Outage", id, id, id, "taskCompleted")
					s.approve(id)
					wantRuns = append(wantRuns, "reserve "+id, "charge "+id, "ship "+id)
				}
			}

			t.Log("The sidecar is killed while some orders are stalled, and others have attempts left.")
			require.NoError(t, os.WriteFile(down, nil, 0o600))
			s.deploy(worker, "DOWN="+down)
			place(0, orders/2)
			s.awaitCount("STALLED", orders/2)
			place(orders/2, orders)
			s.Kill()
			s.app = s.world.newApp("shop", "", given)
			s.deploy(worker, "DOWN="+down)
			s.awaitCount("STALLED", orders)
			assert.Contains(t, s.workflow("explain", "o7"), "the bank cannot charge o7")

			t.Log("One command finishes all.")
			require.NoError(t, os.Remove(down))
			assert.Contains(t, s.workflow("retry", "--all"), fmt.Sprintf("(%d of %[1]d)", orders))
			s.awaitCount("COMPLETED", orders)

			t.Log("In the next outage, one order is given up and rerun, and an agent retries the others as a group.")
			require.NoError(t, os.WriteFile(down, nil, 0o600))
			place(orders, orders+3)
			s.awaitCount("STALLED", 3)
			s.workflow("retry", "--give-up", "--filter-error", fmt.Sprint("charge o", orders))
			s.awaitCount("FAILED", 1)
			require.NoError(t, os.Remove(down))
			assert.Contains(t, s.workflow("rerun", "--from-failure", "--all"), "-rerun-")
			assert.Contains(t, s.workflow("rerun", "--from-failure", "--all"), "it was already rerun")
			assert.Contains(t, s.askAgent("steer_workflow", `{"app": "shop", "action": "rerun-from-failure", "id": "none"}`), "changed nothing")
			listed := s.askAgent("workflows", `{"app": "shop", "status": "STALLED"}`)
			group := regexp.MustCompile(`("errorGroup":"\w+"),"instances":2,.*the bank cannot`).FindStringSubmatch(listed)
			require.NotNil(t, group, listed)
			assert.Contains(t, s.askAgent("steer_workflow", `{"app": "shop", "action": "retry", `+group[1]+`}`), "Retried 2 of 2")
			s.awaitCount("COMPLETED", orders+3)

			ran, err := os.ReadFile(s.ran)
			require.NoError(t, err)
			assert.ElementsMatch(t, wantRuns, strings.Split(strings.TrimSpace(string(ran)), "\n"))
		})
	}
}

func (s *shop) awaitCount(status string, want int) {
	s.t.Helper()
	s.Await(fmt.Sprint(want, " instances are ", status), func() bool {
		var page workflowapi.Page
		body := s.Call(http.MethodGet, workflowapi.Path+"?limit=1&status="+status, "").Body
		return json.Unmarshal([]byte(body), &page) == nil && page.Total == want
	})
}

func (s *shop) dapr(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.bin, "dapr"), args...)
	cmd.Dir, cmd.Env = s.home, []string{"HOME=" + s.home}
	return cmd
}

// workflow runs a subcommand of "dapr workflow", which must succeed, and returns all its output.
func (s *shop) workflow(args ...string) string {
	s.t.Helper()
	output, err := s.dapr(append([]string{"workflow"}, args...)...).CombinedOutput()
	require.NoError(s.t, err, "%s", output)
	return string(output)
}

// askAgent calls a tool of "dapr mcp", and returns its text.
func (s *shop) askAgent(tool, arguments string) string {
	s.t.Helper()
	session, err := mcp.NewClient(&mcp.Implementation{Name: "test"}, nil).Connect(s.t.Context(), &mcp.CommandTransport{Command: s.dapr("mcp", "--allow-changes")}, nil)
	require.NoError(s.t, err)
	defer session.Close()
	result, err := session.CallTool(s.t.Context(), &mcp.CallToolParams{Name: tool, Arguments: json.RawMessage(arguments)})
	require.NoError(s.t, err)
	return result.Content[0].(*mcp.TextContent).Text
}
