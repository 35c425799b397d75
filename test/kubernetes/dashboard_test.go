//go:build kubernetes

package kubernetes

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// browser is logged in to the dashboard at an address.
type browser struct {
	*http.Client
	t       *testing.T
	address string
}

// openDashboard starts the dashboard, which runs until the test ends.
func (c cluster) openDashboard(t *testing.T) browser {
	t.Helper()
	address := c.start(t, c.cli, "dashboard", "-k", "--port", "0").await(t, `(http://\S+/)(\?token=\w+)\s`)
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	b := browser{&http.Client{Jar: jar, Transport: &http.Transport{}}, t, address[1]}
	b.shows(address[2], "Read-only")
	res, err := b.Get(b.address + address[2])
	require.NoError(t, err)
	res.Body.Close()
	b.address = res.Request.URL.String() // the token leads to the overview, below a random path
	return b
}

// shows waits until a page has all texts.
func (b browser) shows(link string, texts ...string) {
	b.t.Helper()
	eventually.NoError(b.t, 2*time.Minute, func() error {
		res, err := b.Get(b.address + link)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		page, err := io.ReadAll(res.Body)
		for _, text := range texts {
			if !strings.Contains(string(page), text) {
				return fmt.Errorf("%s lacks %q:\n%s", link, text, page)
			}
		}
		return err
	})
}

// dashboard shows the app counters, with what the steps before have left, and refuses to call it.
func dashboard(t *testing.T, c cluster) {
	b := c.openDashboard(t)
	b.shows("?_wait=1", `href="app?id=counters"`)
	b.shows("app?id=counters&_wait=1", "Healthy", "counters-", "state.", "per second")
	b.shows("state?app=counters&prefix=note-&_wait=1", ">note-1<", "first note")
	b.shows("events?_wait=1", ">orders<", "in failed")
	b.shows("actors?_wait=1", ">counter<", ">clock<")
	b.shows("jobs?filter=actor/counter&_wait=1", ">tick<", "counter / clock")
	b.shows("workflows?app=counters&_wait=1", ">order-", " total<")
	b.shows("ns/kube-system/?_wait=1", "No pod in the namespace kube-system has a sidecar")

	res, err := b.PostForm(b.address+"app-invoke?id=counters", url.Values{"method": {"healthz"}})
	require.NoError(t, err)
	res.Body.Close()
	require.Equal(t, http.StatusForbidden, res.StatusCode)

	codingAgent(t, c)
}

// codingAgent reads the same through "dapr mcp".
func codingAgent(t *testing.T, c cluster) {
	server := exec.CommandContext(t.Context(), c.cli, "mcp", "-k", "--kubeconfig", filepath.Join(c.dir, "kubeconfig"))
	server.Dir, server.Env = c.home, c.env
	session, err := mcp.NewClient(&mcp.Implementation{Name: "test"}, nil).Connect(t.Context(), &mcp.CommandTransport{Command: server}, nil)
	require.NoError(t, err)
	defer session.Close()
	for _, call := range []struct{ tool, arguments, want string }{
		{"apps", `{"app":"counters"}`, `"replica":"counters-`},
		{"logs", `{"app":"counters"}`, `"pod":"counters-`},
		{"state", `{"app":"counters","prefix":"note-"}`, "first note"},
		{"jobs", `{"filter":"actor/counter"}`, "tick"},
		{"workflows", `{"app":"counters"}`, `"id":"order-`},
	} {
		result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: call.tool, Arguments: json.RawMessage(call.arguments)})
		require.NoError(t, err)
		require.Contains(t, result.Content[0].(*mcp.TextContent).Text, call.want, call.tool)
	}
}
