package logs

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
)

func TestTail(t *testing.T) {
	var many strings.Builder
	for i := range 20000 { // several blocks
		fmt.Fprintf(&many, "line %d\n", i)
	}
	tests := map[string]struct {
		text string
		n    int
		want string
	}{
		"two of three":      {"a\nb\nc\n", 2, "b\nc\n"},
		"none":              {"a\nb\n", 0, ""},
		"more than there":   {"a\nb\n", 9, "a\nb\n"},
		"exactly all":       {"a\nb\n", 2, "a\nb\n"},
		"an unfinished one": {"a\nb\nc", 1, "c"},
		"an empty one":      {"a\n\n", 1, "\n"},
		"of nothing":        {"", 3, ""},
		"across blocks":     {many.String(), 15000, many.String()[strings.Index(many.String(), "line 5000\n"):]},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			r := strings.NewReader(tt.text)
			_, err := seekTail(r, tt.n)
			require.NoError(t, err)
			var got bytes.Buffer
			_, err = got.ReadFrom(r)
			require.NoError(t, err)
			require.Equal(t, tt.want, got.String())
		})
	}
}

func TestLogsAreThoseOfTheAppsLastRun(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	day := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for i, id := range []string{"shop", "shop", "shop_run_2", "ship"} {
		j, err := Create(Options{Layout: l, AppID: id}, day.Add(time.Duration(i)*time.Second))
		require.NoError(t, err)
		_, err = fmt.Fprintf(j.Both, "run %d of %s\n", i, id)
		require.NoError(t, err)
		require.NoError(t, j.Close())
	}
	require.NoError(t, os.WriteFile(filepath.Join(l.Logs(), "shop_run_notatime.log"), nil, 0o600))
	require.FileExists(t, filepath.Join(l.Logs(), "shop_app_20260102030405.log"))
	require.FileExists(t, filepath.Join(l.Logs(), "shop_daprd_20260102030405.log"))

	for id, want := range map[string]string{"shop": "run 1 of shop\n", "shop_run_2": "run 2 of shop_run_2\n"} {
		var got bytes.Buffer
		// The app does not run, so that following comes to an end.
		require.NoError(t, Show(t.Context(), l, &got, ShowOptions{AppID: id, Tail: -1, Follow: true}))
		require.Equal(t, want, got.String())
	}
	require.EqualError(t, Show(t.Context(), l, &bytes.Buffer{}, ShowOptions{AppID: "x"}),
		"app x has no logs; apps with logs: ship, shop, shop_run_2")
}

func TestLogsOfAnAppThatIsStillStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout.Layout{Root: t.TempDir()}
		j, err := Create(Options{Layout: l, AppID: "shop"}, time.Now())
		require.NoError(t, err)
		go func() {
			time.Sleep(local.Timeout / 2) // until the local service runs
			fmt.Fprintln(j.Both, "ready")
		}()
		var got bytes.Buffer
		require.NoError(t, Show(t.Context(), l, &got, ShowOptions{AppID: "shop", Tail: -1, Follow: true}))
		require.Equal(t, "ready\n", got.String())
		require.NoError(t, j.Close())
	})
}

func TestEachProjectHasItsOwnLogs(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	require.NoError(t, os.MkdirAll(l.Projects(), 0o700))
	for _, namespace := range []string{"one-000001", "two-000002", "new-000003"} {
		require.NoError(t, os.WriteFile(filepath.Join(l.Projects(), namespace), nil, 0o600))
	}
	namespaces := []string{"default", "one-000001", "two-000002"}
	for i, namespace := range namespaces {
		files, err := Create(Options{Layout: l.ForNamespace(namespace), AppID: "shop"}, time.Date(2026, 1, 2, 3, 4, i, 0, time.UTC))
		require.NoError(t, err)
		_, err = fmt.Fprintln(files.Both, namespace)
		require.NoError(t, err)
		require.NoError(t, files.Close())
	}
	require.FileExists(t, filepath.Join(l.Logs(), "shop_run_20260102030400.log"))

	for _, namespace := range namespaces {
		own := l.ForNamespace(namespace)
		var got bytes.Buffer
		require.NoError(t, Show(t.Context(), own, &got, ShowOptions{AppID: "shop", Tail: -1}))
		require.Equal(t, namespace+"\n", got.String())
		require.Equal(t, []string{namespace}, wordsFrom(t, own, time.Now().Add(time.Hour)))
		ids, err := AppsWithLogs(own)
		require.NoError(t, err)
		require.Equal(t, []string{"shop"}, ids)
	}
	require.Equal(t, "two-000002", LastProject(l, "shop"))
	require.ErrorContains(t, Show(t.Context(), l.ForNamespace("new-000003"), &bytes.Buffer{}, ShowOptions{AppID: "shop"}),
		"give another with --namespace: default, one-000001, two-000002")
	for _, other := range []string{"", "north", "../projects/one-000001"} {
		require.Empty(t, l.ForNamespace(other).Project(), other)
	}
}
