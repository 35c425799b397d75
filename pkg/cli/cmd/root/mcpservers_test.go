package root

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMCPServersInADirectory(t *testing.T) {
	p := newPerson(t)
	dir := p.layout().Components()
	out, errOut, code := p.run("mcpservers", "-o", "json")
	require.Zero(t, code)
	assert.JSONEq(t, "[]", out)
	assert.Contains(t, errOut, "there is no directory")

	const head = "---\napiVersion: dapr.io/v1alpha1\nkind: MCPServer\n"
	for name, text := range map[string]string{
		"a.yaml": head + "metadata: {name: weather}\nscopes: [a, b]\nspec: {endpoint: {streamableHTTP: {url: 'http://w/mcp?token=hunter2'}}}\n" +
			head + "metadata: {name: broken}\nspec: {endpoint: {sse: {url: w}}}\n",
		"below/b.yml":         head + "metadata: {name: files, namespace: shop}\nspec: {endpoint: {stdio: {command: npx, args: [1.10]}}}\n",
		"node_modules/c.yaml": head + "metadata: {name: foreign}\nspec: {endpoint: {stdio: {command: npx}}}\n",
		"store.yaml":          "apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: without-a-type}\n",
	} {
		file := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}
	out, errOut, code = p.run("mcpservers")
	require.Zero(t, code)
	assert.Regexp(t, `^.*TRANSPORT.*\n *shop +files +stdio +npx .*\n +weather +streamable_http +http://w/mcp\?token=\*+ +a,b .*\n$`, out)
	assert.Regexp(t, `^.*a.yaml:11: spec.endpoint.sse.url: must be a URL .*\n$`, errOut)

	out, _, _ = p.run("mcpservers", "--resources-path", dir, "-A", "-n", "files", "-o", "json")
	assert.JSONEq(t, `[{"namespace": "shop", "name": "files", "spec": {"endpoint": {"stdio": {"command": "npx", "args": ["1.10"]}}}}]`, out)
	assert.NotContains(t, p.types("mcpservers", "--namespace", "other"), "npx")
	assert.Contains(t, p.types("mcpservers", "--resources-path", filepath.Join(dir, "a.yaml")), "a.yaml is not a directory")
}
