package project_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/project"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

func open(t *testing.T, l layout.Layout, dir string) project.Project {
	t.Helper()
	p, err := project.Open(l, dir, "shop")
	require.NoError(t, err)
	return p
}

func write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func TestAnyNameGivesANamespace(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	for name, want := range map[string]string{
		"shop": "shop", "My Shop!": "my-shop", "": "base", "店": "project", "a.b/../c": "a-b-c", strings.Repeat("a", 23) + "-b": strings.Repeat("a", 23),
	} {
		dir := filepath.Join(t.TempDir(), "base")
		p, err := project.Open(l, dir, name)
		require.NoError(t, err)
		assert.Regexp(t, "^"+want+"-[0-9a-f]{6}$", p.Namespace)
		assert.Equal(t, p.Namespace, open(t, l, dir).Namespace, "a new name keeps the data")
	}
}

func TestCommandsAtOnceAgree(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	dir := t.TempDir()
	namespaces := make([]string, 8)
	var opening sync.WaitGroup
	for i := range namespaces {
		opening.Go(func() {
			p, err := project.Open(l, dir, "shop")
			assert.NoError(t, err)
			namespaces[i] = p.Namespace
		})
	}
	opening.Wait()
	for _, namespace := range namespaces {
		assert.Equal(t, open(t, l, dir).Namespace, namespace)
	}
}

func TestAMoveKeepsTheNamespaceAndACopyDoesNot(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	t.Chdir(t.TempDir())
	first := open(t, l, "first")
	write(t, filepath.Join(runfile.DataDir("first"), "statestore.db"), "orders")
	require.NoError(t, os.Rename("first", "moved"))
	require.NoError(t, os.CopyFS("copy", os.DirFS("moved")))
	assert.NotEqual(t, first.Namespace, open(t, l, "first").Namespace, "a new project in the old place")
	assert.Equal(t, first.Namespace, open(t, l, "moved").Namespace)

	copied := open(t, l, "copy")
	assert.NotEqual(t, first.Namespace, copied.Namespace)
	assert.Equal(t, "moved", open(t, l, "copy").CopiedFrom)

	require.NoError(t, copied.RemoveFiles())
	assert.NoFileExists(t, filepath.Join(runfile.DataDir("copy"), "statestore.db"))
	assert.FileExists(t, filepath.Join(runfile.DataDir("moved"), "statestore.db"))
	assert.Empty(t, open(t, l, "copy").CopiedFrom)
	assert.Equal(t, copied.Namespace, open(t, l, "copy").Namespace)
}

func TestABadRecordIsKept(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	for text, want := range map[string]string{
		``: "is damaged", `{"version": 1, "namespace": "default"}`: "is damaged", `{"version": 2, "namespace": []}`: "from a newer version",
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, ".dapr", "project.json")
		write(t, path, text)
		_, err := project.Open(l, dir, "shop")
		require.ErrorContains(t, err, want)
		after, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.Equal(t, text, string(after))
	}
}

func TestEnclosing(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	dir := t.TempDir()
	isFound := func(below string) bool {
		_, found, err := project.Enclosing(l, filepath.Join(dir, below))
		require.NoError(t, err)
		return found
	}
	runFile := filepath.Join(dir, "dapr.yaml")
	write(t, runFile, "version: 1\nname: shop\napps: []")
	assert.False(t, isFound("."), "a name alone isolates nothing")
	assert.NoDirExists(t, filepath.Join(dir, ".dapr"))

	write(t, runFile, "version: 1\nisolated: true\napps: 7")
	assert.True(t, isFound("a/b"))
	write(t, filepath.Join(dir, "a", "dapr.yml"), "version: 1")
	assert.False(t, isFound("a/b"), "the nearest run file decides")

	write(t, runFile, "version: 1\nisolated: true\napps: [")
	assert.True(t, isFound("."), "a syntax error does not end the project")
	write(t, runFile, "version: 1\nisolated: false")
	assert.False(t, isFound("."))
}

func TestMeant(t *testing.T) {
	one := project.App{ID: "orders", Namespace: "one", InProject: true}
	two := project.App{ID: "billing", Namespace: "two", InProject: true}
	plain := project.App{ID: "cart", Namespace: "default"}
	north := project.App{ID: "cart", Namespace: "north"}
	for _, c := range []struct {
		active      []project.App
		appID, want string
	}{
		{nil, "", "default"},
		{[]project.App{one, one}, "", "one"},
		{[]project.App{one, two}, "", "default"},
		{[]project.App{one, two, plain}, "billing", "two"},
		{[]project.App{one, plain}, "", "default"},
		{[]project.App{one}, "cart", "default"},
		{[]project.App{north}, "", "default"},
	} {
		assert.Equal(t, c.want, project.Meant(c.active, "default", c.appID), "%v", c)
	}
}
