package yamlfile_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
)

func TestEmptyDocumentsAreLeftOut(t *testing.T) {
	docs := yamlfile.Documents([]byte("%YAML 1.2\n---\n# none\n---\na: 1\n...\n%YAML 1.2\n--- # none\n---\nnull\n--- {b: 2}\n---\n"))
	require.Len(t, docs, 2)
	require.Equal(t, 5, docs[0].Node.Line)
	require.Equal(t, 11, docs[1].Node.Content[1].Line)
}

func TestRefusals(t *testing.T) {
	aliases, keys := "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n", ""
	for i := range 5001 {
		keys += fmt.Sprintf("%d,", i)
	}
	for i := range 9 {
		aliases += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 10))
	}
	for text, want := range map[string]string{
		"---\na: !abc def\n": `line 2: unknown tag; put a value that starts with "!" in quotes`,
		"a: [*.log]\n":       `line 1: invalid YAML, here or just below: a value that starts with "*" or "&" names no anchor; put it in quotes`,
		"a: *secret\n":       `line 1: invalid YAML, here or just below: a value that starts with "*" names no anchor; put it in quotes`,
		"a:\n\tb: 1\n":       "line 2: invalid YAML, here or just below: indent with spaces and not with tabs, and put a value that starts with @, % or ` in quotes",
		"a: &a [*a]\n":       "line 1: an alias stands inside its own anchor",
		"{" + keys + "}":     "line 1: the mapping has too many keys: the limit is 5000",
		aliases:              "line 5: the aliases of the file stand for too many values: the limit is 100000",
		strings.Repeat("[", 200) + strings.Repeat("]", 200): "line 1: lists and mappings are nested too deeply: the limit is 100 levels",
	} {
		docs := yamlfile.Documents([]byte(text))
		require.Len(t, docs, 1, want)
		require.EqualError(t, docs[0].Err, want)
	}
}

func TestSyntaxErrorsSayWhatToCheck(t *testing.T) {
	for _, text := range []string{"a: 1\n b: 2\n", "a:\n  b: 1\n c: 2\n", "a: 1\nb\nc: 2\n", "a: \"b\n", "a: [b\n", "a: - b\n", "a:\n  - b\n  c: 1\n"} {
		require.ErrorContains(t, yamlfile.Documents([]byte(text))[0].Err, "check the indentation, and look for a missing colon, quote or bracket", text)
	}
}

func TestLastOfEqualKeysCounts(t *testing.T) {
	doc := yamlfile.Documents([]byte("same: !!str 1\nsame: 1\nlist:\n- a: 1\n  a: 2\n"))[0]
	require.Nil(t, doc.Err)
	require.Equal(t, []*yamlfile.Error{{Line: 5, Field: "list[0].a", Message: "replaces the value at line 4; remove one of the two"}}, doc.Warnings)
	var got any
	require.NoError(t, doc.Node.Decode(&got))
	require.Equal(t, map[string]any{"same": 1, "list": []any{map[string]any{"a": 2}}}, got)
}

func TestList(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"a.yml", "B.YAML", ".own.yaml", "._a.yml", ".#a.yml", "a.yml~", "a.yml.bak", "sub.yaml/x", "..2026/pod.yaml"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, nil, 0o600))
	}
	for link, target := range map[string]string{"..data": "..2026", "pod.yaml": "..data/pod.yaml", "linked": "sub.yaml"} {
		if err := os.Symlink(target, link); err != nil {
			t.Skip("no symbolic links here:", err)
		}
	}
	files, subdirs, err := yamlfile.List(".")
	require.NoError(t, err)
	require.Equal(t, []string{".own.yaml", "B.YAML", "a.yml", "pod.yaml"}, files)
	require.Equal(t, []string{"linked", "sub.yaml"}, subdirs)
}

func TestLikely(t *testing.T) {
	for name, want := range map[string]string{
		"spce": "spec true", "app_dir_path": "appDirPath true", "mtdata": "metadata true", "step": "spec false", "replicas": " false",
	} {
		likely, nearMiss := yamlfile.Likely(name, []string{"appDirPath", "metadata", "spec"})
		require.Equal(t, want, fmt.Sprint(likely, " ", nearMiss), name)
	}
}

func FuzzDocuments(f *testing.F) {
	f.Add([]byte("a: &a {b: [1, !c d]}\n<<: *a\na: 2\n...\n--- x\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, doc := range yamlfile.Documents(text) {
			require.True(t, doc.Node != nil || doc.Err != nil)
		}
	})
}
