package appstate

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

func storeWithPrefix(t *testing.T, prefix string) (directories []string) {
	t.Helper()
	const component = `apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: main}
spec: {type: state.redis, metadata: [{name: keyPrefix, value: %s}]}`
	directory := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(directory, "store.yaml"), fmt.Appendf(nil, component, prefix), 0o600))
	return []string{directory}
}

func TestMachineFindsWriters(t *testing.T) {
	for _, tt := range []struct {
		ours, theirs, appID, namespace string
		writers                        int
	}{
		{"appid", "none", "shop", "default", 1},
		{"appid", "appid", "blog", "", 0},
		{"appid", "shop", "blog", "", 1},
		{"appid", "appid", "shop", "team", 1},
		{"namespace", "namespace", "shop", "team", 0},
		{"name", "main", "blog", "", 1},
		{"none", "none", "blog", "", 1},
		{"orders", "posts", "blog", "", 0},
	} {
		home := layout.Layout{Root: t.TempDir()}
		other, err := instances.Register(home.Instances(), instances.Instance{
			AppID: tt.appID, Namespace: tt.namespace, PID: os.Getpid(), Settings: instances.Settings{Folders: storeWithPrefix(t, tt.theirs)},
		})
		require.NoError(t, err)
		m, err := NewMachine(t.Context(), runner.RunOptions{Layout: home, AppID: "shop", ResourcesPaths: storeWithPrefix(t, tt.ours)}, t.Logf)
		require.NoError(t, err)
		writers, err := m.Writers(t.Context(), []string{"main"})
		require.NoError(t, err)
		require.Len(t, writers, tt.writers, tt)
		require.NoError(t, other.Close())
	}
}

func TestMachineRefusesAStoreThatWouldBeIgnored(t *testing.T) {
	run := runner.RunOptions{Layout: layout.Layout{Root: t.TempDir()}, AppID: "shop", ResourcesPaths: storeWithPrefix(t, "[")}
	_, err := NewMachine(t.Context(), run, t.Logf)
	require.ErrorContains(t, err, "store.yaml")
}

func TestALiveExportNeedsTheStoresOfTheRunningApp(t *testing.T) {
	home, own := layout.Layout{Root: t.TempDir()}, storeWithPrefix(t, "appid")
	app, err := instances.Register(home.Instances(), instances.Instance{AppID: "shop", PID: os.Getpid(), Settings: instances.Settings{Folders: own}})
	require.NoError(t, err)
	defer app.Close()
	check := func(appID string, resources []string, stores ...string) error {
		m, err := NewMachine(t.Context(), runner.RunOptions{Layout: home, AppID: appID, ResourcesPaths: resources}, t.Logf)
		require.NoError(t, err)
		return m.CheckRunning(t.Context(), stores)
	}
	other := storeWithPrefix(t, "appid")
	require.NoError(t, check("shop", own))
	require.ErrorContains(t, check("shop", other), "the running app has its store main from")
	require.NoError(t, check("shop", other, "second"))
	require.NoError(t, check("blog", other))
}
