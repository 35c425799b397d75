package resource

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
)

func TestWarnings(t *testing.T) {
	for more, want := range map[string]string{
		"  replicas: 3\n":                      "f.yaml:7: spec.replicas: unknown field",
		"  tpye: a\n":                          "f.yaml:7: spec.tpye: unknown field; did you mean type?",
		"  auth: {}\n":                         "f.yaml:7: spec.auth: unknown field; did you mean the top-level auth, beside spec?",
		"  \"\\e[31m\\n\": 1\n":                `f.yaml:7: spec.\x1b[31m\n: unknown field`,
		"  initTimeout: -1s\n":                 `f.yaml:7: spec.initTimeout: must be more than 0, such as "5s"`,
		"  metadata: [{name: a}, {name: a}]\n": `f.yaml:7: spec.metadata[1].name: "a" is already set at line 7`,
		"  type: state.sqlite\n":               "f.yaml:7: spec.type: replaces the value at line 6; remove one of the two",
	} {
		c := parseOne[*Component](t, componentText("  type: state.redis\n"+more))
		require.Equal(t, []string{want}, texts(c.Warnings))
	}
}

func TestMistakesThatDropAProtectionAreErrors(t *testing.T) {
	const config = "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: c}\n"
	key := componentText("  type: state.redis\n  metadata:\n  - name: primaryEncryptionKey\n")
	for text, want := range map[string]string{
		key + "    valueFrom: {secretKeyRef: {name: k}}\n":                                "spec.metadata[0].valueFrom: unknown field",
		key + "    secretKeyRef:\n    name: k\n":                                          "spec.metadata[0].name: replaces the value",
		key + "    secretKeyRef: {name: k}\n  metadata: [{name: a}]\n":                    "spec.metadata: replaces the value",
		config + "spec: {accessControl: {defaultAction: deny}}\nspec: {}":                 "spec: replaces the value",
		config + "spec:\naccessControl: {defaultAction: deny}":                            "accessControl: unknown field; it restricts access only",
		config + "spec: {tracing: {secrets: {scopes: []}}}":                               "spec.tracing.secrets: unknown field; it restricts access only",
		config + "spec: {accessControl: {defaultAction: allow}, policies: [{appId: a}]}":  "spec.policies: unknown field; it has rules of access",
		config + "spec: {api: null, denied: [{name: state}]}":                             "spec.denied: unknown field; it has rules of access",
		config + "spec: {secrets: null, scopes: [{storeName: a}]}":                        "spec.scopes: unknown field",
		config + "spec: {authorization: {defaultAction: deny}}":                           "spec.authorization: unknown field; it has rules of access",
		componentText("  type: state.redis\n  scopes: [a]\n"):                             "f.yaml:7: spec.scopes: unknown field; did you mean the top-level scopes, beside spec?",
		componentText("  type: state.redis\n  scope: a\n"):                                "f.yaml:7: spec.scope: unknown field; did you mean the top-level scopes",
		store("a", "  scopes: [a]\n"):                                                     "f.yaml:5: metadata.scopes: unknown field",
		componentText("  type: state.redis\n  metadata:\n  - name: a\n    scopes: [a]\n"): "spec.metadata[0].scopes: unknown field",
		store("a", "") + "---\nscopes: [a]\n":                                             `f.yaml:8: scopes: a line "---" separates this field from its resource`,
		store("a", "") + "scopes: [a]\nscopes: []\n":                                      "scopes: replaces the value",
	} {
		found, err := Parse("f.yaml", []byte(text))
		require.ErrorContains(t, err, want)
		require.Empty(t, found)
	}
	for _, text := range []string{key + "    secretKeyRef: {name: k}\n    note: a\n", config + "spec: {tracing: {}}\nspec: {}"} {
		found, err := Parse("f.yaml", []byte(text))
		require.NoError(t, err)
		require.Len(t, found[0].Head().Warnings, 1)
	}
}

func TestWarningsOfConfigurations(t *testing.T) {
	first, second := configFile(t, "  tracing: {enabled: true, samplingRate: 1}\n"), configFile(t, "  x-note: a\nscopes: [a]\n")
	c, err := LoadConfiguration(nil, first, second)
	require.NoError(t, err)
	require.Equal(t, "1", c.Spec.Tracing.SamplingRate)
	require.Equal(t, []string{
		first + ":6: spec.tracing.enabled: unknown field",
		second + ":7: scopes: a Configuration cannot have scopes; each app names the Configuration that it uses",
	}, texts(c.Warnings))
}

func TestFormsOfFiles(t *testing.T) {
	both := store("a", "") + "---\n" + store("b", "")
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(both, "\n", "\r\n"))
	require.NoError(t, err)
	item := func(name string) string { return "- " + strings.ReplaceAll(store(name, ""), "\n", "\n  ") + "\n" }
	for name, files := range map[string]map[string]string{
		"UTF-16":          {"c.YML": wide},
		"joined":          {"c.yaml": "\ufeff" + store("a", "") + "---\n\ufeff" + store("b", "")},
		"empty documents": {"c.yaml": "---\n---\n" + both + "---\n# end\n", "empty.yaml": ""},
		"list":            {"c.yaml": "apiVersion: v1\nkind: List\nitems:\n" + item("a") + "- {apiVersion: v1, kind: Secret}\n" + item("b")},
		"anchors":         {"b.yaml": store("a", ""), "c.yaml": "x-base: &base {apiVersion: dapr.io/v1alpha1, kind: Component}\n<<: *base\nmetadata: {name: b}\nspec: {type: state.redis}"},
		"leftovers":       {"c.yaml": both, "._c.yaml": "\x00\x05\x16\x07", ".#c.yaml": both, "c.yaml~": both, "..2026/c.yaml": both},
	} {
		t.Run(name, func(t *testing.T) {
			loaded, err := Disk{Folders: []string{directory(t, files)}}.Load(t.Context())
			require.NoError(t, err)
			require.Equal(t, []string{"a", "b"}, names(loaded.Resources))
			require.Empty(t, loaded.Mistakes)
			require.Empty(t, loaded.Warnings)
			require.Empty(t, loaded.Resources[1].Head().Warnings)
		})
	}
}

func TestResourcesInSubfolders(t *testing.T) {
	t.Chdir(directory(t, map[string]string{
		"all/config/c.yaml": "apiVersion: dapr.io/v1alpha1\nkind: Configuration\n",
		"all/other/c.yaml":  store("a", "scopes: [other]\n"),
		"all/stores/c.yaml": store("a", ""),
	}))
	stores := filepath.Join("all", "stores")
	loaded, err := Disk{Folders: []string{"all"}, Filter: Filter{AppID: "shop"}}.Load(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"all: a sidecar does not load the resources in subdirectories, such as " + filepath.Join(stores, "c.yaml") +
		"; move them up, or use " + stores + " as a resources path"}, texts(loaded.Warnings))

	loaded, err = Disk{Folders: []string{"all", stores}, Filter: Filter{AppID: "shop"}}.Load(t.Context())
	require.NoError(t, err)
	require.Empty(t, loaded.Warnings)
}

func TestLimitsOfDirectories(t *testing.T) {
	_, err := LoadFolders([]string{directory(t, map[string]string{"c.yaml": strings.Repeat(" ", 9<<20)})}, Filter{})
	require.ErrorContains(t, err, "c.yaml: cannot be read: the file is too large: the limit is 8 MiB")

	many := strings.Repeat("--- {kind: Component}\n", maxResources/2+1)
	_, err = LoadFolders([]string{directory(t, map[string]string{"a.yaml": many, "b.yaml": many})}, Filter{})
	require.ErrorContains(t, err, "too many resources: the limit is 10000")

	text := store("a", "")
	for i := range 2 * maxMistakes {
		text += fmt.Sprintf("unknown%d: 1\n", i)
	}
	_, err = LoadFolders([]string{directory(t, map[string]string{"c.yaml": text})}, Filter{})
	require.ErrorContains(t, err, "c.yaml:107: the document has more than 100 mistakes")
}

func TestWatchFollowsLinks(t *testing.T) {
	target, dir := filepath.Join(directory(t, map[string]string{"c": store("a", "")}), "c"), t.TempDir()
	if err := os.Symlink(target, filepath.Join(dir, "c.yaml")); err != nil {
		t.Skip("no symbolic links here:", err)
	}
	// Emacs keeps a dangling link beside each unsaved file. On macOS, the watcher opens each entry of a directory.
	require.NoError(t, os.Symlink("user@host.1", filepath.Join(dir, ".#c.yaml")))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	calls := 0
	require.NoError(t, Disk{Folders: []string{dir}}.Watch(ctx, func() {
		if calls++; calls == 1 {
			require.NoError(t, os.WriteFile(target, []byte(store("b", "")), 0o600))
		} else {
			cancel()
		}
	}))
	require.GreaterOrEqual(t, calls, 2)
}
