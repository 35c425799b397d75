package environment_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubetest"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
)

type (
	files    = map[string]string
	contexts = map[string]*kubetest.Server
)

const staging = "staging/environment.yaml"

// project writes files below the directory of the environments, and returns the path of the run file.
func project(t *testing.T, given files) string {
	t.Helper()
	runFile := filepath.Join(t.TempDir(), "dapr.yaml")
	for name, text := range given {
		path := filepath.Join(environment.Root(runFile), name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	return runFile
}

func load(t *testing.T, runFile, name string) *environment.Environment {
	t.Helper()
	e, err := environment.Load(runFile, "shop", name)
	require.NoError(t, err)
	return e
}

func cluster(t *testing.T, id string) *kubetest.Server {
	t.Helper()
	s := kubetest.New(t)
	s.ID = id
	return s
}

func TestMistakesInTheFile(t *testing.T) {
	for text, want := range map[string]string{
		"namespce: shop\n":                     `environment.yaml:1: namespce: unknown field`,
		"replicas: 3\n":                        "environment.yaml:1: replicas: unknown field",
		"version: 2\nregion: eu\n":             "has the format 2, and this version of dapr knows only 1",
		"version: -1\n":                        "version: must be 1",
		"cluster: prod\n":                      "cluster: must be the address of an API server",
		"cluster: https://me:pw@example.com\n": "cluster: must be the address of an API server",
		"clusterID: abc\n":                     "clusterID: needs the field cluster",
		"namespace: Shop\n":                    "namespace: use up to 63",
		"insecure: maybe\n":                    "insecure: must be true or false",
		"values: [a]\n":                        "values: must be a mapping",
		"namespace: a\nnamespace: b\n":         "replaces the value at line 1",
		"namespace: a\n---\nvalues: {}\n":      "a second document",
		"values:\n\tapps: {}\n":                "indent with spaces",
		"<<<<<<< HEAD\nnamespace: a\n":         "invalid YAML",
	} {
		_, err := environment.Load(project(t, files{staging: text}), "shop", "staging")
		assert.ErrorContains(t, err, want, text)
	}
	_, err := environment.Load(project(t, files{"staging/environment.yml": ""}), "shop", "staging")
	assert.ErrorContains(t, err, "environment.yml to environment.yaml")
}

func TestNames(t *testing.T) {
	runFile := project(t, files{staging: "", "production/resources/a.yaml": "", "terraform/main.tf": ""})
	assert.Equal(t, []string{"production", "staging"}, environment.Names(runFile))
	assert.NoError(t, load(t, runFile, "production").CheckKnown())
	assert.ErrorContains(t, load(t, runFile, "stagin").CheckKnown(), "no environment stagin (it has production, staging)")
	for _, name := range []string{"../staging", "Staging", ""} {
		_, err := environment.Load(runFile, "shop", name)
		assert.ErrorContains(t, err, "cannot be the name of an environment")
	}
}

func TestDirsLeaveOtherContentAlone(t *testing.T) {
	assert.Empty(t, environment.Dirs(project(t, files{"__init__.py": ""})))
	own := project(t, files{staging: "", ".DS_Store": ""})
	assert.Equal(t, []string{environment.Root(own)}, environment.Dirs(own, "production"))
	shared := project(t, files{staging: "", "__init__.py": ""})
	assert.Equal(t, []string{filepath.Join(environment.Root(shared), "staging")}, environment.Dirs(shared))
}

func TestSaveKeepsWhatTheUserWrote(t *testing.T) {
	s := cluster(t, "1234")
	added := "version: 1\ncluster: " + s.URL + "\nclusterID: \"1234\"\nnamespace: shop-staging\n"
	const registry = "registry: r.example.com/team"
	const values = "# Two pods.\nvalues:\n    defaults:   {replicas: 2} # at least\n\n    networkPolicy: no\n"
	windows := strings.NewReplacer("\n", "\r\n").Replace
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(windows(values))
	require.NoError(t, err)
	for name, c := range map[string]struct{ before, after string }{
		"only values":      {values, added + registry + "\n" + values},
		"a title":          {"# Ours.\n\n" + values, "# Ours.\n" + added + registry + "\n\n" + values},
		"a marker":         {"---\n" + values, "---\n" + added + registry + "\n" + values},
		"no last line end": {"# Ours.", "# Ours.\n" + added + registry + "\n"},
		"another registry": {values + "registry: old # Ours.\n", added + values + registry + " # Ours.\n"},
		"an empty field":   {"registry: # Ours.\n" + values, registry + " # Ours.\n" + added + values},
		"Notepad":          {"\ufeff" + windows(values), windows(added + registry + "\n" + values)},
		"PowerShell":       {wide, windows(added + registry + "\n" + values)},
	} {
		t.Run(name, func(t *testing.T) {
			runFile := project(t, files{staging: c.before})
			e := load(t, runFile, "staging")
			e.Registry = "r.example.com/team"
			require.NoError(t, e.Bind(t.Context(), kubernetes.Options{Kubeconfig: s.Kubeconfig}))
			changed, err := e.Save()
			require.NoError(t, err)
			assert.True(t, changed)
			text, err := os.ReadFile(e.File())
			require.NoError(t, err)
			assert.Equal(t, c.after, string(text))

			changed, err = load(t, runFile, "staging").Save()
			require.NoError(t, err)
			assert.False(t, changed)
		})
	}
}

func TestSaveDamagesNoFileThatItCannotEdit(t *testing.T) {
	const text = "{registry: old, values: {networkPolicy: false}}\n"
	e := load(t, project(t, files{staging: text}), "staging")
	e.Registry = "new"
	_, err := e.Save()
	assert.ErrorContains(t, err, "cannot be completed")
	after, _ := os.ReadFile(e.File())
	assert.Equal(t, text, string(after))
}

func TestConnectReachesOnlyTheRightCluster(t *testing.T) {
	own, tunnel, other, hidden := cluster(t, "one"), cluster(t, "one"), cluster(t, "two"), cluster(t, "")
	at := func(s *kubetest.Server, id string) string { return "cluster: " + s.URL + "/\nclusterID: " + id + "\n" }
	for name, c := range map[string]struct {
		file           string
		contexts       contexts
		given          string
		chosen, reason string
	}{
		"a colleague's name for it":        {file: at(own, "one"), contexts: contexts{"current": other, "theirs": own}, chosen: "theirs"},
		"the current one of several":       {file: at(own, "one"), contexts: contexts{"admin": own, "current": own}, chosen: "current"},
		"a user who may not read the ID":   {file: at(hidden, "one"), contexts: contexts{"current": other, "tenant": hidden}, chosen: "tenant"},
		"a tunnel":                         {file: at(own, "one"), contexts: contexts{"tunnel": tunnel}, given: "tunnel", chosen: "tunnel"},
		"no context has the address":       {file: at(own, "one"), contexts: contexts{"current": other}, reason: "has no context for " + own.URL},
		"a new cluster at the old address": {file: at(own, "gone"), contexts: contexts{"current": own}, reason: "has the ID one. To move the environment"},
		"the context of another cluster":   {file: at(tunnel, "two"), contexts: contexts{"wrong": own}, given: "wrong", reason: "has the ID one"},
		"a tunnel that shows no ID":        {file: at(own, "one"), contexts: contexts{"tunnel": hidden}, given: "tunnel", reason: "Another address is accepted only if"},
		"a tunnel, and a file without one": {file: at(own, ""), contexts: contexts{"tunnel": tunnel}, given: "tunnel", reason: "Another address is accepted only if"},
		"no cluster yet":                   {contexts: contexts{"current": other}, reason: "has no cluster yet"},
	} {
		t.Run(name, func(t *testing.T) {
			e := load(t, project(t, files{staging: c.file}), "staging")
			err := e.Connect(t.Context(), kubernetes.Options{Kubeconfig: kubetest.Kubeconfig(t, "current", c.contexts), Context: c.given})
			assert.Zero(t, other.Requests.Load())
			if c.reason != "" {
				assert.ErrorContains(t, err, c.reason)
				assert.Nil(t, e.Cluster)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, c.chosen, e.Cluster.ContextName())
		})
	}
}

func TestSpellingsOfAnAddress(t *testing.T) {
	for _, server := range []string{"https://K8s.example.com:443/", "k8s.example.com", "https://me:pw@k8s.example.com"} {
		assert.Equal(t, "https://k8s.example.com", kubernetes.NormalAddress(server))
	}
	assert.Equal(t, "https://example.com:6443/clusters/c-1", kubernetes.NormalAddress("https://example.com:6443/clusters/c-1/"))
}

func TestTwoEnvironmentsNeverShareANamespace(t *testing.T) {
	s, tunnel := cluster(t, "one"), cluster(t, "one")
	text := "cluster: " + s.URL + "\nclusterID: one\nnamespace: shop\n"
	_, err := environment.Load(project(t, files{staging: text, "copy/environment.yaml": text}), "shop", "copy")
	assert.ErrorContains(t, err, "the environments copy and staging would be one")

	runFile := project(t, files{staging: text})
	assert.ErrorContains(t, load(t, runFile, "staging").ChooseNamespace("other"), "has the namespace shop, not other")
	second := load(t, runFile, "production")
	require.NoError(t, second.ChooseNamespace("shop"))
	assert.ErrorContains(t, second.Bind(t.Context(), kubernetes.Options{Kubeconfig: tunnel.Kubeconfig}), "would be one")
	assert.NoError(t, second.Bind(t.Context(), kubernetes.Options{Kubeconfig: cluster(t, "two").Kubeconfig}))
	assert.NoError(t, load(t, runFile, "production").Bind(t.Context(), kubernetes.Options{Kubeconfig: s.Kubeconfig}))
	assert.ErrorContains(t, load(t, runFile, strings.Repeat("a", 60)).Bind(t.Context(), kubernetes.Options{Kubeconfig: s.Kubeconfig}), "cannot be the namespace")
}
