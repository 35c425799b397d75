package resource

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// directory writes files into a new directory.
func directory(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		file := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}
	return dir
}

func store(name, more string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata:\n  name: " + name + "\n" + more + "spec:\n  type: state.redis\n"
}

func names(all []Resource) []string {
	var n []string
	for _, r := range all {
		n = append(n, r.Head().Name())
	}
	return n
}

func TestLoadDirectories(t *testing.T) {
	first := directory(t, map[string]string{
		"b.yml":            store("b", "") + "---\n" + store("c", ""),
		"a.yaml":           store("a", ""),
		"upper.YAML":       store("u", ""),
		"readme.md":        "not YAML: [",
		"x.json":           "{",
		"nested/deep.yaml": store("deep", ""),
		"folder.yaml/x":    "",
	})
	second := directory(t, map[string]string{"z.yaml": store("z", "")})
	loaded, err := LoadFolders([]string{second, first, first}, Filter{})
	require.NoError(t, err)
	assert.Equal(t, []string{"z", "a", "b", "c", "u"}, names(loaded))
	assert.Equal(t, Source{filepath.Join(first, "b.yml"), 8}, loaded[3].Head().Source)
}

func TestLoadDirectoriesFollowsLinks(t *testing.T) {
	target := filepath.Join(directory(t, map[string]string{"data": store("a", "")}), "data")
	dir := t.TempDir()
	if err := os.Symlink(target, filepath.Join(dir, "a.yaml")); err != nil {
		t.Skip("no symbolic links here:", err)
	}
	loaded, err := LoadFolders([]string{dir}, Filter{})
	require.NoError(t, err)
	assert.Equal(t, []string{"a"}, names(loaded))
}

func TestLoadDirectoriesFilters(t *testing.T) {
	dir := directory(t, map[string]string{
		"1.yaml": store("all", ""),
		"2.yaml": store("app1", "scopes: [app1]\n"),
		"3.yaml": store("app2", "scopes: [app2, app3]\n"),
		"4.yaml": store("prod", "  namespace: prod\n"),
		"5.yaml": store("test", "  namespace: test\n"),
	})
	for name, tt := range map[string]struct {
		filter Filter
		want   []string
	}{
		"one app":                   {Filter{AppID: "app1"}, []string{"all", "app1", "prod", "test"}},
		"another app, in namespace": {Filter{AppID: "app3", Namespace: "prod"}, []string{"all", "app2", "prod"}},
		"no app":                    {Filter{Namespace: "other"}, []string{"all"}},
	} {
		t.Run(name, func(t *testing.T) {
			loaded, err := LoadFolders([]string{dir}, tt.filter)
			require.NoError(t, err)
			assert.Equal(t, tt.want, names(loaded))
		})
	}
}

// What is wrong with a resource of another app is that app's business.
func TestLoadDirectoriesLeavesMistakesToTheirApp(t *testing.T) {
	dir := directory(t, map[string]string{"1.yaml": store("mine", ""), "2.yaml": store("broken", "scopes: [app2]\nauth: []\n")})
	loaded, err := LoadFolders([]string{dir}, Filter{AppID: "app1"})
	require.NoError(t, err)
	assert.Equal(t, []string{"mine"}, names(loaded))

	loaded, err = LoadFolders([]string{dir}, Filter{AppID: "app2"})
	assert.EqualError(t, err, filepath.Join(dir, "2.yaml")+":6: auth: must be a mapping, not a list")
	assert.Equal(t, []string{"mine"}, names(loaded))
}

func TestLoadDirectoriesRefusesDuplicates(t *testing.T) {
	dir := directory(t, map[string]string{
		"1.yaml": store("a", ""),
		"2.yaml": store("other", "") + "---\n" + store("a", ""),
		"3.yaml": store("a", "scopes: [app2]\n"), // no app uses both
		"4.yaml": "apiVersion: dapr.io/v1alpha1\nkind: MCPServer\nmetadata: {name: a}\nspec: {endpoint: {stdio: {command: x}}}\n",
	})
	loaded, err := LoadFolders([]string{dir}, Filter{AppID: "app1"})
	assert.EqualError(t, err, filepath.Join(dir, "2.yaml")+":11: metadata.name: another Component is also named \"a\", at "+
		filepath.Join(dir, "1.yaml")+":4; rename one of them")
	assert.Equal(t, []string{"a", "other", "a"}, names(loaded))
}

func TestDiskLoadsGoodResourcesBesideBadOnes(t *testing.T) {
	dir := directory(t, map[string]string{
		"good.yaml":   store("good", ""),
		"syntax.yaml": "metadata: {name: [ }\n",
		"typo.yaml":   store("typo", "scope: [a]\n"),
	})
	loaded, err := Disk{Folders: []string{dir}}.Load(t.Context())
	require.NoError(t, err)
	assert.Equal(t, []string{"good"}, names(loaded.Resources))
	require.Len(t, loaded.Mistakes, 2)
	assert.Equal(t, filepath.Join(dir, "syntax.yaml"), loaded.Mistakes[0].File)
	assert.Equal(t, "typo", loaded.Mistakes[1].Name)
	assert.Equal(t, filepath.Join(dir, "typo.yaml")+":5: scope: unknown field; did you mean scopes?", loaded.Mistakes[1].Error())
}

func TestKeepOld(t *testing.T) {
	load := func(files map[string]string) Loaded {
		t.Helper()
		loaded := Loaded{}
		for _, name := range slices.Sorted(maps.Keys(files)) {
			for _, doc := range parse(name, []byte(files[name]), "") {
				if len(doc.errs) == 0 {
					loaded.Resources = append(loaded.Resources, doc.resource)
				}
				loaded.Mistakes = append(loaded.Mistakes, doc.errs...)
			}
		}
		return loaded
	}
	old := load(map[string]string{"1": store("a", ""), "2": store("b", ""), "3": store("c", "") + "---\n" + store("d", "")})
	for name, tt := range map[string]struct {
		files map[string]string
		want  []string
	}{
		"no mistake":        {map[string]string{"1": store("a", "")}, []string{"a"}},
		"mistake":           {map[string]string{"1": store("a", "scope: [a]\n")}, []string{"a"}},
		"moved, with typo":  {map[string]string{"9": store("a", "scope: [a]\n")}, []string{"a"}},
		"invalid YAML":      {map[string]string{"3": "a: [ }\n"}, []string{"c", "d"}},
		"partly invalid":    {map[string]string{"3": store("c", "") + "---\na: [ }\n"}, []string{"c", "d"}},
		"new, with mistake": {map[string]string{"1": store("e", "scope: [a]\n")}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, tt.want, names(load(tt.files).KeepOld(old).Resources))
		})
	}
}

func TestLoadDirectoriesNamesBadPaths(t *testing.T) {
	dir := directory(t, map[string]string{"a.yaml": store("a", "")})
	loaded, err := LoadFolders([]string{filepath.Join(dir, "none"), filepath.Join(dir, "a.yaml"), dir}, Filter{})
	require.ErrorIs(t, err, os.ErrNotExist)
	assert.ErrorContains(t, err, filepath.Join(dir, "a.yaml")+" is a file; use the directory that contains it")
	assert.Equal(t, []string{"a"}, names(loaded))
}

func TestADefaultYields(t *testing.T) {
	const standard = "docs.yaml.dapr-default"
	for name, tt := range map[string]struct {
		beside, later map[string]string
		want          string // the file of the component that is loaded
		mistake       bool
	}{
		"to nothing":                {want: standard},
		"not to another name":       {beside: map[string]string{"docs.yaml": store("other", "")}, want: standard},
		"not for another app":       {beside: map[string]string{"z.yaml": store("docs", "") + "scopes: [other]\n"}, want: standard},
		"not to any broken file":    {beside: map[string]string{"z.yaml": "[other"}, want: standard, mistake: true},
		"in its directory":          {beside: map[string]string{"z.yaml": store("docs", "")}, want: "z.yaml"},
		"in a later directory":      {later: map[string]string{"z.yaml": store("docs", "")}, want: "z.yaml"},
		"to another default":        {later: map[string]string{"z.yaml.dapr-default": store("docs", "")}, want: standard},
		"to a component in error":   {later: map[string]string{"z.yaml": strings.Replace(store("docs", ""), "state.redis", "redis", 1)}, mistake: true},
		"to a file with bad syntax": {later: map[string]string{"z.yaml": store("docs", "") + "[x"}, mistake: true},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{standard: store("docs", "")}
			maps.Copy(files, tt.beside)
			all, err := LoadFolders([]string{directory(t, files), directory(t, tt.later)}, Filter{AppID: "shop"})
			require.Equal(t, tt.mistake, err != nil, "%v", err)
			got := ""
			for _, r := range all {
				if r.Head().Name() == "docs" {
					got += filepath.Base(r.Head().Source.File)
				}
			}
			require.Equal(t, tt.want, got)
		})
	}
}
