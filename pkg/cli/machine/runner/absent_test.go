//go:build !windows

package runner

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestAWatchedAppCompletesWhenItFirstSucceeds(t *testing.T) {
	root := t.TempDir()
	migrate, shop := testOptions(root, "migrate", "exit", "0"), testOptions(root, "shop", "say", "open", "wait")
	migrate.Watch = []string{t.TempDir()}
	shop.DependsOn = map[string]Stage{"migrate": Completed}
	screen, signals, done := &iostreams.Buffer{}, make(chan os.Signal, 1), make(chan error, 1)
	go func() {
		file := RunFile{Path: "/dapr.yaml", Apps: []RunOptions{migrate, shop}}
		_, err := RunTogether(t.Context(), file, Streams{Out: screen, Err: screen, Report: printer{screen}, Signals: signals})
		done <- err
	}()
	eventually.True(t, func() bool { return strings.Contains(screen.String(), "== open") }, "the shop starts:\n%s", screen)
	signals <- os.Interrupt
	require.NoError(t, <-done)
}

func TestAbsentAppsAreListedAndStartAgain(t *testing.T) {
	root := t.TempDir()
	shop, crasher, late := testOptions(root, "shop", "say", "open", "wait"), testOptions(root, "crasher", "exit", "7"), testOptions(root, "late", "wait")
	keeper := testOptions(root, "keeper", "wait")
	late.DependsOn = map[string]Stage{"keeper": Completed}
	screen, signals, done := &iostreams.Buffer{}, make(chan os.Signal, 1), make(chan finished, 1)
	go func() {
		file := RunFile{Path: "/dapr.yaml", Apps: []RunOptions{keeper, shop, crasher, late}}
		code, err := RunTogether(t.Context(), file, Streams{Out: screen, Err: screen, Report: printer{screen}, Signals: signals})
		done <- finished{code, err}
	}()
	announced := func(id string, before apps.Inactive) (found apps.Inactive) {
		eventually.True(t, func() bool {
			all, _ := apps.ListInactive(shop.Layout.Instances())
			for _, found = range all {
				if found.ID == id && !found.Same(before) {
					return true
				}
			}
			return false
		}, "%s is announced:\n%s", id, screen)
		return found
	}
	waiting := announced("late", apps.Inactive{})
	require.Equal(t, []string{"keeper"}, waiting.WaitsFor)
	require.NotZero(t, waiting.WaitsSince)

	crashed := announced("crasher", apps.Inactive{})
	require.Equal(t, 7, crashed.ExitCode)
	require.NoError(t, crashed.AskToStart())
	require.False(t, announced("crasher", crashed).Stopped)
	require.Error(t, crashed.AskToStart(), "a request counts once")

	waitShown(t, screen, "== open")
	require.NoError(t, apps.Stop(t.Context(), shop.Layout, sidecarapi.Namespace{}, "shop"))
	stopped := announced("shop", apps.Inactive{})
	require.True(t, stopped.Stopped)
	require.NoError(t, stopped.AskToStart())
	eventually.True(t, func() bool { return strings.Count(screen.String(), "== open") == 2 }, "shop runs again:\n%s", screen)

	signals <- os.Interrupt
	require.Equal(t, finished{code: 1}, <-done, "an app has failed")
	requireNothingLeft(t, shop.Layout)
}

func TestFailedSecondStartLeavesTheOthers(t *testing.T) {
	root := t.TempDir()
	once := testOptions(root, "once", "exit", "0")
	once.HTTPPort = servers.FreePortNumber(t)
	screen, signals, done := &iostreams.Buffer{}, make(chan os.Signal, 1), make(chan finished, 1)
	go func() {
		file := RunFile{Path: "/dapr.yaml", Apps: []RunOptions{testOptions(root, "keeper", "wait"), once}}
		code, err := RunTogether(t.Context(), file, Streams{Out: screen, Err: screen, Report: printer{screen}, Signals: signals})
		done <- finished{code, err}
	}()
	var all []apps.Inactive
	listed := func(broken bool) {
		eventually.True(t, func() bool {
			all, _ = apps.ListInactive(once.Layout.Instances())
			return len(all) == 1 && all[0].Broken == broken
		}, "the app is announced:\n%s", screen)
	}
	listed(false)
	l, err := freeport.Listen("127.0.0.1", once.HTTPPort, "")
	require.NoError(t, err, "the first start has freed its port")
	require.NoError(t, all[0].AskToStart())
	listed(true)
	require.NoError(t, l.Close())
	require.NoError(t, all[0].AskToStart())
	listed(false)

	signals <- os.Interrupt
	require.Equal(t, finished{}, <-done)
}
