//go:build linux

package e2e

import (
	"encoding/base64"
	"fmt"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// TestDashboardReadsStoresInACluster reaches a real sidecar through port forwards, with its API token and read-only.
func TestDashboardReadsStoresInACluster(t *testing.T) {
	t.Parallel()
	var resources string
	for _, kind := range []string{"search", "vector", "binarystore"} {
		resources += fmt.Sprintf("---\n{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: my-%s}, spec: {type: %[1]s.in-memory, version: v1}}\n", kind)
	}
	s := rig.NewMachine(t).Start("library", rig.Given{Env: []string{"NAMESPACE=shop", "DAPR_API_TOKEN=secret"}, Resources: resources})
	file := strings.Repeat("<p>\x00\xff", 1<<18)
	content := base64.StdEncoding.EncodeToString([]byte(`{"title": "How to get a refund"}`))
	for _, write := range [][2]string{
		{"search/my-search/indexes/articles", "{}"},
		{"search/my-search/indexes/articles/documents", `{"documents": [{"id": "refunds", "content": "` + content + `"}]}`},
		{"vector/my-vector/collections/chunks", `{"dimensions": 2}`},
		{"vector/my-vector/collections/chunks/vectors", `{"records": [{"id": "east", "values": [1, 0]}, {"id": "north", "values": [0, 1]}]}`},
		{"binarystore/my-binarystore/2026/may.html", file},
	} {
		a := s.Call("POST", "/v1.0-alpha1/"+write[0], write[1], "dapr-api-token: secret")
		require.Less(t, a.Status, 300, a.Body)
	}
	server := httptest.NewServer(oneNamespace{"library": s})
	defer server.Close()
	kubeconfig := writeKubeconfig(t, server.URL)
	get := func(link string) string {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "dapr"), "dashboard", "--port", "0", "-k", "--kubeconfig", kubeconfig)
		cmd.Env = []string{"HOME=" + t.TempDir(), "DAPR_API_TOKEN=secret"}
		return dashboardPage(t, cmd, "ns/shop/"+link+"&app=library&_wait=1")
	}

	for link, want := range map[string]string{
		"stores?":                         `Read-only.*>articles<.*>chunks<.*>2026/may.html<`,
		"index?id=articles":               `>refunds<.*dapr search list articles .* -k --namespace shop`,
		"index?id=articles&q=refund":      `How to get a <mark>refund</mark>`,
		"collection?id=chunks&vector=0,2": `>north<.*1\.0000.*>east<.*0\.0000`,
	} {
		require.Regexp(t, "(?s)"+want, get(link), link)
	}
	downloaded := get("file?id=2026/may.html") == file
	require.True(t, downloaded, "the download is the file")
}
