package sidecar

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func withPath(name, typ, setting, path string) string {
	return fmt.Sprintf("---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec: {type: %s, ignoreErrors: true, metadata: [{name: %s, value: %q}]}\n",
		name, typ, setting, path)
}

// inNewDirectories changes the working directory, and returns a home directory.
func inNewDirectories(t *testing.T) (home string) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("the paths are those of Unix")
	}
	t.Chdir(t.TempDir())
	home = filepath.Join(t.TempDir(), "a b#%41")
	require.NoError(t, os.Mkdir(home, 0o700))
	return home
}

func (r *running) succeed(method, path, body string) string {
	r.t.Helper()
	code, response := r.call(method, path, body)
	require.Less(r.t, code, http.StatusMultipleChoices, response)
	return response
}

func TestPathsInTheHomeDirectory(t *testing.T) {
	home := inNewDirectories(t)
	require.NoError(t, os.WriteFile(filepath.Join(home, "secrets.json"), []byte(`{"a": "b"}`), 0o600))
	require.NoError(t, os.WriteFile("config.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: c}\n"+
		"spec: {nameResolution: {component: sqlite, configuration: {connectionString: ~/names.db}}}\n"), 0o600))
	r := startSidecar(t, home, map[string]string{"a.yaml": withPath("state", "state.sqlite", "connectionString", "~/state.db") +
		withPath("words", "search.sqlite", "connectionString", "~/words.db") + withPath("near", "vector.sqlite", "connectionString", "file:~/near.db") +
		withPath("files", "binarystore.localstorage", "rootPath", "~/files") + withPath("secrets", "secretstores.local.file", "secretsFile", "~/secrets.json"),
	}, "--app-id", "shop", "--config", "config.yaml")
	r.waitReady("/v1.0/healthz")
	eventually.True(t, func() bool { return strings.Count(r.log.String(), "Component loaded") == 5 }, "all components are open")
	r.succeed("POST", "/v1.0-alpha1/search/words/indexes/i", "{}")
	r.succeed("POST", "/v1.0-alpha1/vector/near/collections/c", `{"dimensions": 2}`)
	r.succeed("PUT", "/v1.0-alpha1/binarystore/files/a.txt", "text")
	require.JSONEq(t, `{"a": "b"}`, r.succeed("GET", "/v1.0/secrets/secrets/a", ""))
	for _, name := range []string{"state.db", "words.db", "near.db", "names.db"} {
		require.FileExists(t, filepath.Join(home, name))
	}
	require.DirExists(t, filepath.Join(home, "files"))
	require.NoDirExists(t, "~")
}

func TestPathsThatEarlierReleasesTookLiterally(t *testing.T) {
	home := inNewDirectories(t)
	const url = "postgres://ann:hunter2@db/docs"
	start := func(prefix, more string) *running {
		r := startSidecar(t, home, map[string]string{"a.yaml": more + withPath("tilde", "search.sqlite", "connectionString", prefix+"~/words.db") +
			withPath("url", "search.sqlite", "connectionString", prefix+url),
		}, "--app-id", "shop")
		eventually.True(t, func() bool { return strings.Contains(r.log.String(), "All outstanding components processed") }, "all components were tried")
		return r
	}
	r := start("./", "")
	r.succeed("POST", "/v1.0-alpha1/search/tilde/indexes/i", "{}")
	r.succeed("POST", "/v1.0-alpha1/search/url/indexes/i", "{}")
	require.NoError(t, r.stop())

	r = start("", withPath("new", "search.sqlite", "connectionString", url+"2"))
	r.succeed("GET", "/v1.0-alpha1/search/tilde/indexes/i", "")
	r.succeed("GET", "/v1.0-alpha1/search/url/indexes/i", "")
	_, response := r.call("POST", "/v1.0-alpha1/search/new/indexes/i", "{}")
	require.Contains(t, response, "search.sqlite needs the path of a file")
	require.Contains(t, r.log.String(), "instead of the home directory")
	require.Contains(t, r.log.String(), "which has the data")
	require.NotContains(t, r.log.String()+response, "hunter2")
}
