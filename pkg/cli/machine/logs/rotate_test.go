package logs

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Two replicas write one log, which a follower reads now and then.
func TestRotatedLogsAreReadInOrder(t *testing.T) {
	const limit, longest = 200, 30
	for seed := range uint64(10) {
		random, path := rand.New(rand.NewPCG(seed, 0)), filepath.Join(t.TempDir(), "x.log")
		var writers [2]*File
		for i := range writers {
			var err error
			writers[i], err = openLogFile(path, limit)
			require.NoError(t, err)
		}
		follower, err := openLogReader(path)
		require.NoError(t, err)
		var lines []string
		var followed bytes.Buffer
		for range 50 {
			for range random.IntN(2 * limit / longest) { // up to two rotations
				lines = append(lines, fmt.Sprintln(len(lines), strings.Repeat("x", longest-5-random.IntN(10))))
				_, err := fmt.Fprint(writers[random.IntN(2)], lines[len(lines)-1])
				require.NoError(t, err)
			}
			_, err := follower.copyTo(&followed)
			require.NoError(t, err)
			all := strings.Join(lines, "")
			require.Equal(t, all, followed.String(), "seed %d", seed)

			kept := readLog(t, path, len(lines))
			require.True(t, strings.HasSuffix(all, kept), "seed %d", seed)
			require.GreaterOrEqual(t, len(kept), min(len(all), limit), "seed %d", seed)
			require.Less(t, len(kept), 2*(limit+longest), "seed %d", seed)
			n := random.IntN(strings.Count(kept, "\n") + 1)
			require.Equal(t, strings.Join(lines[len(lines)-n:], ""), readLog(t, path, n), "seed %d", seed)
		}
		require.NoError(t, follower.close())
		for _, w := range writers {
			require.NoError(t, w.Close())
		}
	}
}

func readLog(t *testing.T, path string, tail int) string {
	t.Helper()
	r, err := openLogReader(path)
	require.NoError(t, err)
	defer r.close()
	require.NoError(t, r.seekTail(tail))
	var text strings.Builder
	_, err = r.copyTo(&text)
	require.NoError(t, err)
	return text.String()
}

func TestALogThatCannotBeRenamedKeepsItsLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.log")
	require.NoError(t, os.MkdirAll(filepath.Join(path+olderSuffix, "in the way"), 0o700))
	l, err := openLogFile(path, 5)
	require.NoError(t, err)
	fmt.Fprintln(l, "too long")
	fmt.Fprintln(l, "new")
	require.NoError(t, l.Close())
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "new\n", string(text))
}

func TestOldLogsAreRemoved(t *testing.T) {
	l, now := layout.Layout{Root: t.TempDir()}, time.Now()
	require.NoError(t, os.MkdirAll(l.Logs(), 0o700))
	write := func(name string, age time.Duration, size int64) string {
		name = strings.Replace(name, "TIME", now.Add(-age).Format(logTime), 1)
		path := filepath.Join(l.Logs(), name)
		require.NoError(t, os.WriteFile(path, nil, 0o600))
		require.NoError(t, os.Truncate(path, size))
		require.NoError(t, os.Chtimes(path, now, now.Add(-age)))
		return name
	}
	const year = 365 * 24 * time.Hour
	running, err := instances.Register(l.Instances(), instances.Instance{AppID: "shop", PID: 1, Started: now.Add(-year + time.Second)})
	require.NoError(t, err)
	defer running.Close()
	want := []string{
		write("shop_run_TIME.log", year, oldLogBytes+1), write("notes.log", year, oldLogBytes+1),
		write("loud_run_TIME.log", time.Second, oldLogBytes/4), write("loud_app_TIME.log.1", time.Second, oldLogBytes/4),
	}
	write("loud_run_TIME.log", time.Minute, oldLogBytes/2) // with the next one, it does not fit
	write("loud_daprd_TIME.log", time.Minute, 1)
	for i := range oldRuns + 3 {
		if name := write("shop_run_TIME.log", time.Duration(i+1)*time.Hour, 1); i < oldRuns-1 {
			want = append(want, name)
		}
	}

	files, err := Create(Options{Layout: l, AppID: "new", NoApp: true, NoSidecar: true}, now)
	require.NoError(t, err)
	require.NoError(t, files.Close())
	entries, err := os.ReadDir(l.Logs())
	require.NoError(t, err)
	var got []string
	for _, e := range entries {
		got = append(got, e.Name())
	}
	require.Equal(t, slices.Sorted(slices.Values(append(want, filepath.Base(files.Both.path)))), got)
}
