package install

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/resource"
)

func storeFiles(l layout.Layout) []string {
	var files []string
	for _, name := range []string{"binarystore", "searchstore", "vectorstore"} {
		files = append(files, filepath.Join(l.Components(), name+".yaml.dapr-default"))
	}
	return files
}

// loaded returns the type and the first setting of each component that a sidecar would load.
func loaded(t *testing.T, l layout.Layout) map[string][2]string {
	t.Helper()
	all, err := resource.LoadFolders([]string{l.Components()}, resource.Filter{})
	require.NoError(t, err)
	found := make(map[string][2]string)
	for _, c := range resource.Select[*resource.Component](all) {
		if c.Spec.Metadata[0].Value != nil {
			found[c.Name()] = [2]string{c.Spec.Type, string(*c.Spec.Metadata[0].Value)}
		}
	}
	return found
}

func TestAnExistingInstallationGetsTheStores(t *testing.T) {
	l := layout.Layout{Root: filepath.Join(t.TempDir(), "a b%20#c'", layout.FolderName)}
	_, err := install(t.Context(), installer{layout: l, source: testSource(t, "1.0.0")}, []string{configFile, statestoreFile, pubsubFile})
	require.NoError(t, err)
	const own = "apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: vectorstore}\nspec: {type: state.redis, metadata: [{name: redisHost, value: h}]}\n"
	write(t, filepath.Join(l.Components(), "vectorstore.yaml"), own)
	forOlderSidecars := func() []string {
		files, err := filepath.Glob(filepath.Join(l.Components(), "*.y*ml"))
		require.NoError(t, err)
		return files
	}
	before := forOlderSidecars()
	require.Len(t, before, 3)

	report, err := Init(t.Context(), l, testSource(t, "1.1.0"), InitOptions{})
	require.NoError(t, err)
	require.Equal(t, storeFiles(l), report.Created)
	require.Equal(t, before, forOlderSidecars())
	require.Empty(t, tree(t, l.Data()))
	got := loaded(t, l)
	require.Equal(t, [2]string{"binarystore.localstorage", filepath.Join(l.Data(), "binarystore")}, got["binarystore"])
	require.Equal(t, [2]string{"search.sqlite", filepath.Join(l.Data(), "searchstore.db")}, got["searchstore"])
	require.Equal(t, [2]string{"state.redis", "h"}, got["vectorstore"])

	require.NoError(t, os.Remove(filepath.Join(l.Components(), "vectorstore.yaml")))
	require.Equal(t, [2]string{"vector.sqlite", filepath.Join(l.Data(), "vectorstore.db")}, loaded(t, l)["vectorstore"])
}

func TestADeletedStoreStaysDeleted(t *testing.T) {
	l := newLayout(t)
	again := func(version string) *InitReport {
		report, err := Init(t.Context(), l, testSource(t, version), InitOptions{})
		require.NoError(t, err)
		return report
	}
	again("1.0.0")
	deleted := storeFiles(l)[0]
	require.NoError(t, os.Remove(deleted))
	for _, version := range []string{"1.0.0", "1.1.0", "1.1.0"} {
		require.Equal(t, []string{deleted}, again(version).Deleted)
		require.NoFileExists(t, deleted)
	}
	require.NoError(t, os.RemoveAll(l.Components()))
	require.Empty(t, again("1.1.0").Deleted)
	require.FileExists(t, deleted)
}

func TestUninstallKeepsTheDataOfTheStores(t *testing.T) {
	l := newLayout(t)
	_, err := Init(t.Context(), l, testSource(t, "1.0.0"), InitOptions{})
	require.NoError(t, err)
	stores := loaded(t, l)
	write(t, filepath.Join(stores["binarystore"][1], "a"), "data")
	write(t, stores["searchstore"][1], "data")
	write(t, stores["vectorstore"][1], "data")
	uninstall := func(all bool) []string {
		plan, err := PlanRemoval(l, all)
		require.NoError(t, err)
		require.NoError(t, plan.Do())
		return slices.Sorted(maps.Keys(tree(t, l.Root)))
	}
	require.Equal(t, []string{"data/", "data/binarystore/", "data/binarystore/a", "data/searchstore.db", "data/vectorstore.db"}, uninstall(false))
	require.Empty(t, uninstall(true))
}

func TestAnUpgradeMakesTheUnchangedStateStoreSync(t *testing.T) {
	const comment = "  # What is saved outlives every process, killed or not; only a machine that loses\n  # power may lose the last moments.\n"
	for name, usersChange := range map[string]string{"unchanged": "", "changed": "# mine\n"} {
		t.Run(name, func(t *testing.T) {
			l := newLayout(t)
			_, err := Init(t.Context(), l, testSource(t, "1.0.0"), InitOptions{})
			require.NoError(t, err)
			file := l.Absolute(statestoreFile)
			current, err := os.ReadFile(file)
			require.NoError(t, err)
			require.NotContains(t, string(current), "synchronous")
			earlier := strings.NewReplacer("  - name: connectionString", comment+"  - name: connectionString", `.db"`, `.db?_pragma=synchronous(NORMAL)"`).Replace(string(current))
			inv, err := readInventory(l)
			require.NoError(t, err)
			inv.set(fileItem(statestoreFile, []byte(earlier)))
			require.NoError(t, inv.write(l))
			write(t, file, earlier+usersChange)

			// "dapr run" upgrades without templates.
			_, err = install(t.Context(), installer{layout: l, source: testSource(t, "1.1.0")}, nil)
			require.NoError(t, err)
			got, err := os.ReadFile(file)
			require.NoError(t, err)
			if usersChange != "" {
				require.Equal(t, earlier+usersChange, string(got))
				return
			}
			require.Equal(t, string(current), string(got))
			plan, err := PlanRemoval(l, false)
			require.NoError(t, err)
			require.NoError(t, plan.Do())
			require.NoFileExists(t, file, "it still counts as unchanged")
		})
	}
}
