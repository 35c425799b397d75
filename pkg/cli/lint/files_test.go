package lint_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/lint"
)

func TestWhichFilesCount(t *testing.T) {
	good, bad := component("s", "state.in-memory", "[]", ""), component("t", "state.in-memory", "[]", "scope: [a]\n")
	const typo = "c.yaml:7: scope: unknown field; did you mean scopes?\n"
	const config = "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: c}\n"
	for name, tt := range map[string]struct {
		files map[string]string
		want  string
	}{
		"byte order mark":         {map[string]string{"c.yaml": "\ufeff" + bad}, typo},
		"braces in a text":        {map[string]string{"c.yaml": bad + "# {{ a }}\n"}, typo},
		"JSON":                    {map[string]string{"c.yaml": `{"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "spec": {"type": "state.in-memory"}}`}, "c.yaml:1: metadata.name: missing\n"},
		"leftovers":               {map[string]string{"s.yaml": good, "._s.yaml": "\x00\x05", ".#s.yaml": good}, ""},
		"beside resources":        {map[string]string{"s.yaml": good, "c.yaml": "kind: Component\n"}, "c.yaml:1: apiVersion: missing; write dapr.io/v1alpha1\n"},
		"files of other programs": {map[string]string{"s.yaml": good, "a/c.yaml": "a: [ }", "a/snap.yaml": "apps:\n  a: {}\n"}, ""},
		"only a broken file":      {map[string]string{"c.yaml": "kind: Component\n"}, "c.yaml:1: apiVersion: missing; write dapr.io/v1alpha1\n"},
		"hidden directories":      {map[string]string{".components/c.yaml": bad, ".cache/c.yaml": bad}, filepath.Join(".components", typo)},
		"two Configurations":      {map[string]string{"a.yaml": config, "b.yaml": config}, ""},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, check(t, tt.files)) })
	}
}

func TestFilesOfARunFile(t *testing.T) {
	got := check(t, map[string]string{
		"dapr.yml":          "version: 1\napps:\n- {appDirPath: shop, resourcesPaths: [.one, ../two], configFilePath: config.txt, colour: red}\n",
		"shop/config.txt":   "spec: {tracing: {enabled: true}}\n",
		"shop/secrets.json": `{"here": "1"}`,
		"shop/.one/s.yaml":  component("s", "state.redis", "[{name: redisHost, secretKeyRef: {name: gone}}]", "auth: {secretStore: file}\n"),
		"two/file.yaml":     component("file", "secretstores.local.file", "[{name: secretsFile, value: secrets.json}]", ""),
		"two/s.yaml":        component("s", "state.in-memory", "[]", ""),
	})
	require.Equal(t, `warning: dapr.yml:3: apps[0].colour: unknown field
shop/.one/s.yaml:3: metadata.name: another Component is also named "s", at two/s.yaml:3; rename one of them
warning: shop/.one/s.yaml:6: spec.metadata[0].secretKeyRef.name: the secret store file has no secret "gone"
warning: shop/config.txt:1: spec.tracing.enabled: unknown field
`, filepath.ToSlash(got))
}

func TestLinkedSubfolder(t *testing.T) {
	require.Empty(t, check(t, map[string]string{"all/README": "", "stores/s.yaml": component("s", "state.in-memory", "[]", "")}))
	for link, target := range map[string]string{"all/stores": "../stores", "stores/back": "../all"} {
		if err := os.Symlink(filepath.FromSlash(target), link); err != nil {
			t.Skip("no symbolic links here:", err)
		}
	}
	result, err := lint.Check(nil, []string{"all"}, "")
	require.NoError(t, err)
	require.Equal(t, 1, result.Files)
	require.Len(t, result.Mistakes, 1)
	require.True(t, result.Mistakes[0].Harmless)
	require.ErrorContains(t, result.Mistakes[0], "all: a sidecar does not load the resources in subdirectories")
}
