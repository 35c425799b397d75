package apps_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
)

func TestACrashIsKeptForADay(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	synctest.Test(t, func(t *testing.T) {
		for _, namespace := range []string{"", "default", "../shop"} {
			require.NoError(t, apps.KeepCrash(l, apps.Inactive{ID: "orders", Namespace: namespace, ExitCode: 1}))
		}
		time.Sleep(23 * time.Hour)
		all, err := apps.AllInactive(l)
		require.NoError(t, err)
		require.Len(t, all, 2)
		time.Sleep(2 * time.Hour)
		all, err = apps.AllInactive(l)
		require.NoError(t, err)
		require.Empty(t, all)
	})
}

func TestACrashEndsWithItsProject(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	runFile := filepath.Join(t.TempDir(), "dapr.yaml")
	require.NoError(t, os.WriteFile(runFile, nil, 0o600))
	require.NoError(t, apps.KeepCrash(l, apps.Inactive{ID: "orders", RunFile: runFile, ExitCode: 1}))
	all, err := apps.Crashed(l)
	require.NoError(t, err)
	require.Len(t, all, 1)
	require.NoError(t, os.Remove(runFile))
	all, err = apps.Crashed(l)
	require.NoError(t, err)
	require.Empty(t, all)
}
