package logs

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

func TestSeveralLogsByTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ids := layout.Layout{Root: t.TempDir()}, []string{"a", "b"}
		var logs []*File
		for _, id := range ids {
			files, err := Create(Options{Layout: l, AppID: id, NoApp: true, NoSidecar: true}, time.Now())
			require.NoError(t, err)
			defer files.Close()
			logs = append(logs, files.Both)
		}
		for i := range 3 {
			fmt.Fprintln(logs[i%2], "== APP ==", i)
			time.Sleep(time.Second)
		}
		for o, want := range map[ShowOptions]string{
			{Tail: -1}:                            "== APP - a == 0\n== APP - a == 2\n== APP - b == 1\n",
			{Tail: -1, ByTime: true}:              "== APP - a == 0\n== APP - b == 1\n== APP - a == 2\n",
			{Tail: 1, ByTime: true, Follow: true}: "== APP - b == 1\n== APP - a == 2\n",
		} {
			var out strings.Builder
			require.NoError(t, ShowSeveral(t.Context(), l, &out, ids, o))
			require.Equal(t, want, out.String())
		}
	})
}

func TestALineWithoutATimeFollowsItsPredecessor(t *testing.T) {
	var m Merger
	m.Add("a", Line{time.Unix(2, 0), "panic"})
	m.Add("a", Line{Text: "stack"})
	m.Add("b", Line{time.Unix(1, 0), "call"})
	var out strings.Builder
	require.NoError(t, m.Flush(&out))
	require.Equal(t, "call\npanic\nstack\n", out.String())
}
