package root

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

func TestListOfFilesJoinsItsPages(t *testing.T) {
	p := newPerson(t)
	withSidecar(t, p, func(w http.ResponseWriter, r *http.Request) {
		token := r.FormValue("continuationToken")
		fmt.Fprintf(w, `{"files": [{"name": "f%s", "size": 3}], "continuationToken": %q}`, token, map[string]string{"": "1", "1": "2"}[token])
	})
	for limit, want := range map[string]string{
		"0": `{"files": [{"name": "f", "size": 3}, {"name": "f1", "size": 3}, {"name": "f2", "size": 3}]}`,
		"2": `{"files": [{"name": "f", "size": 3}, {"name": "f1", "size": 3}], "token": "2"}`,
	} {
		out, errOut, code := p.run("binarystore", "list", "-s", "files", "--limit", limit, "-o", "json")
		require.Zero(t, code, errOut)
		require.JSONEq(t, want, out)
		out, _, _ = p.run("binarystore", "list", "-s", "files", "--limit", limit, "-o", "yaml")
		converted, err := yaml.YAMLToJSON([]byte(out))
		require.NoError(t, err)
		require.JSONEq(t, want, string(converted))
	}
	out, errOut, _ := p.run("binarystore", "list", "-s", "files", "--limit", "2")
	require.Regexp(t, `\ASIZE +NAME\n3 \w+ +f\n3 \w+ +f1\n\z`, out)
	require.Contains(t, errOut, "add --page 2")
}

func TestStoredTextCannotControlTheTerminal(t *testing.T) {
	const text = "a\x1b[2J\u009b\u202ez"
	quoted, _ := json.Marshal(text)
	item := map[string]any{"id": text, "content": []byte(`{"t":` + string(quoted) + `}`), "payload": []byte(text), "metadata": map[string]string{text: text}}
	p := newPerson(t)
	withSidecar(t, p, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/file") {
			io.WriteString(w, text)
			return
		}
		json.NewEncoder(w).Encode(map[string]any{
			"indexes": []string{text}, "properties": map[string]string{text: text}, "documents": []any{item},
			"matches": []any{map[string]any{"record": item}}, "files": []any{map[string]any{"name": text}},
		})
	})
	out, _, _ := p.run("binarystore", "get", "file", "-s", "s")
	require.Equal(t, text, out, "a pipe gets the bytes")
	p.terminal = true
	for _, line := range []string{"search list", "search list i", "search get i d", "vector query c --id r", "binarystore list", "binarystore get file"} {
		out, errOut, code := p.run(strings.Fields(line + " -s s")...)
		require.Zero(t, code, errOut)
		require.Contains(t, out, `[2J\u009b\u202ez`, line)
		require.False(t, strings.ContainsAny(out, "\x1b\u009b\u202e"), "%s: %q", line, out)
	}
}

// The responses imitate a sidecar of cf984108.
func TestExportFromSidecarWithoutListings(t *testing.T) {
	p := newPerson(t)
	withSidecar(t, p, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/list") || strings.Contains(r.URL.Path, "/binarystore/") {
			w.WriteHeader(http.StatusNotFound)
			io.WriteString(w, `{"errorCode":"ERR_DIRECT_INVOKE","message":"failed getting app id either from the URL path or the header dapr-app-id"}`)
		} else {
			io.WriteString(w, `{"indexes": ["i"]}`)
		}
	})
	dir := t.TempDir()
	path := filepath.Join(dir, "export")
	require.NoError(t, os.WriteFile(path, []byte("earlier"), 0o600))
	for _, kind := range []string{"search", "vector", "binarystore"} {
		_, errOut, code := p.run(kind, "export", "-s", "s", "-o", path)
		require.Equal(t, exitFailure, code)
		require.Regexp(t, `cannot list \w+: .* API lists deny it.* Allow that group, or restart the app with this CLI's sidecar`, errOut)
	}
	kept, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "earlier", string(kept))
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, left, 1)
}
