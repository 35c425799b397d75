//go:build linux

// Package goapi tests with apidiff that Go code which imports pkg/ of a released version still compiles,
// and that pkg/ gets no new public package except building blocks and drivers.
//
// testdata has a stub of the newest release. ../record.sh replaces the stub only with a compatible one, so the stub
// covers the older releases too. A stub is Go source that names the types of other modules, so it outlives updates of
// Go and of these modules. It has the declarations for Linux.
package goapi

import (
	"flag"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
)

var (
	record = flag.String("record", "", "after the comparison, replace the stub with that of this commit; see ../record.sh")
	// From this path, "make check" learns that every change in pkg concerns the test.
	source = flag.String("source", filepath.Dir("../../../pkg"), "root of the source under test")
)

func TestReleasedCodeCompiles(t *testing.T) {
	l := load(t, *source)
	packages := l.publicPackages()
	stub, names := writeStub(packages)
	t.Logf("pkg/ has %d public packages with %d exported names", len(packages), names)
	today := l.checkStub("today", stub)
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.Len(t, files, 1)
	text, err := os.ReadFile(files[0])
	require.NoError(t, err)
	require.Empty(t, problems(l.checkStub(files[0], string(text)), today, l.blocksAndDrivers()), "compared with %s", files[0])
	if *record != "" {
		require.NoError(t, os.Remove(files[0]))
		require.NoError(t, os.WriteFile(filepath.Join("testdata", *record+".txt"), []byte(stub), 0o644))
	}
}

func TestDeprecatedNamesWork(t *testing.T) {
	kubeconfig := filepath.Join(t.TempDir(), "config")
	require.NoError(t, os.WriteFile(kubeconfig, []byte(`current-context: c
contexts: [{name: c, context: {cluster: c}}]
clusters: [{name: c, cluster: {server: "https://cluster.invalid"}}]`), 0o600))
	require.Equal(t, "release: <nil>\nusage grows: true\ncluster: https://cluster.invalid\ncommands get: replaced\n",
		runGo(t, "run", "./testdata/deprecated", kubeconfig))
}

// problems compares today's stub with the released one. mayBeNew has the import paths of the public packages that the
// release need not have.
func problems(released, today *types.Package, mayBeNew map[string]bool) (all []string) {
	for _, change := range apidiff.Changes(released, today).Changes {
		if !change.Compatible {
			all = append(all, change.Message)
		}
	}
	for _, name := range today.Scope().Names() {
		if !strings.HasPrefix(name, packagePrefix) || released.Scope().Lookup(name) != nil {
			continue
		}
		dir := strings.ReplaceAll(strings.TrimPrefix(name, packagePrefix), "_", "/")
		if !mayBeNew[module+"pkg/"+dir] {
			all = append(all, "pkg/"+dir+" is a new public package, but neither a building block nor a driver: move it below a directory named internal")
		}
	}
	slices.Sort(all)
	return all
}

func TestProblems(t *testing.T) {
	const shop = `package shop
import ("io"; "` + module + `pkg/internal/till")
const Tax = 0.25
type Store interface{ Get(key string) error }
type Base struct{ ID int }
type Cart struct{ Base; Owner string; count int }
func (Cart) Get(string) error { return nil }
func Open(io.Reader) *till.Till { return nil }
func First[T any](all []T) T { return all[0] }
`
	before := map[string]string{
		"shop":          shop,
		"internal/till": "package till\ntype Till struct{}\nfunc (*Till) Sum() int { return 0 }\nfunc Unused() {}\ntype Root struct{ ID int }",
	}
	api := func(t *testing.T, dir, old, changed string) *types.Package {
		t.Helper()
		root := t.TempDir()
		for _, name := range []string{"shop", "internal/till", dir} {
			text := before[name]
			if name == dir {
				require.Contains(t, text, old)
				text = strings.Replace(text, old, changed, 1)
			}
			require.NoError(t, os.MkdirAll(filepath.Join(root, "pkg", name), 0o700))
			require.NoError(t, os.WriteFile(filepath.Join(root, "pkg", name, "a.go"), []byte(text), 0o600))
		}
		l := load(t, root)
		stub, _ := writeStub(l.publicPackages())
		return l.checkStub("stub", stub)
	}
	released := api(t, "shop", "", "")
	for _, tt := range []struct{ name, dir, old, changed, want string }{
		{"signature", "shop", "Open(io.Reader)", "Open(io.ReadCloser)", "Shop_Open: changed from func(io.Reader)"},
		{"method of an interface", "shop", "error }", "error; Close() }", "Shop_Store.Close: added"},
		{"field", "shop", "Owner string", "Owner int", "Shop_Cart.Owner: changed from string to int"},
		{"promoted field", "shop", "{ Base;", "{ Base Base;", "Shop_Cart.ID: removed"},
		{"comparable", "shop", "count int", "count []int", "Shop_Cart: old is comparable, new is not"},
		{"constant", "shop", "0.25", "0.5", "Shop_Tax: value changed from 0.25 to 0.5"},
		{"function", "shop", "First", "first", "Shop_First: removed"},
		{"internal type in a result", "internal/till", "Sum", "Total", "(*internal_till_Till).Sum: removed"},
		{"public package", "shop/bag", "", "package bag", "pkg/shop/bag is a new public package"},

		{"internal package", "shop/internal/bag", "", "package bag", ""},
		{"internal function", "internal/till", "Unused()", "Unused(int)", ""},
		{"new field", "shop", "count int", "Note string", ""},
		{"moved type", "shop", "Base struct{ ID int }", "Base = till.Root", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := problems(released, api(t, tt.dir, tt.old, tt.changed), nil)
			if tt.want == "" {
				assert.Empty(t, got)
			} else {
				assert.Contains(t, strings.Join(got, "\n"), tt.want)
			}
		})
	}
}
