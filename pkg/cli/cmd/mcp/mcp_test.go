package mcp

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	sdk "github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

func TestAWarningOfTheClusterStaysOutOfTheMessages(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Warning", `299 - "this is deprecated"`)
		io.WriteString(w, `{"gitVersion": "v1.33.0"}`)
	}))
	defer api.Close()
	home := t.TempDir()
	kubeconfig := filepath.Join(home, "kubeconfig")
	const config = "current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\nclusters: [{name: c, cluster: {server: %q}}]\n"
	require.NoError(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, config, api.URL), 0o600))

	streams, _, _, errOut := iostreams.Test()
	in, requests := io.Pipe()
	responses, out := io.Pipe()
	streams.In, streams.Out = in, out
	cmd := NewCmdMCP(cmdutil.NewFactory(cmdutil.Env{"HOME=" + home}, streams))
	cmd.SetArgs([]string{"-k", "--kubeconfig", kubeconfig})
	ended := make(chan error, 1)
	go func() { ended <- cmd.ExecuteContext(t.Context()) }()

	session, err := sdk.NewClient(&sdk.Implementation{Name: "test"}, nil).Connect(t.Context(), &sdk.IOTransport{Reader: responses, Writer: requests}, nil)
	require.NoError(t, err)
	result, err := session.CallTool(t.Context(), &sdk.CallToolParams{Name: "apps"})
	require.NoError(t, err)
	assert.Contains(t, result.Content[0].(*sdk.TextContent).Text, "No app is running")
	assert.Contains(t, errOut.String(), "this is deprecated")
	require.NoError(t, session.Close())
	assert.NoError(t, <-ended)
}
