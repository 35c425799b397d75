package logs

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

func TestAt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, start := layout.Layout{Root: t.TempDir()}, time.Now()
		var last string
		for run := range 2 { // each prints a line every second, and is rotated after four
			files, err := Create(Options{Layout: l, AppID: "shop", NoApp: true, NoSidecar: true}, time.Now())
			require.NoError(t, err)
			files.Both.limit, last = 4*int64(len("0.0 long\n")), files.Both.Path()
			for i := range 6 {
				fmt.Fprintf(files.Both, "%d.%d long\n", run, i)
				time.Sleep(time.Second)
			}
			require.NoError(t, files.Close())
		}
		text, err := os.ReadFile(last)
		require.NoError(t, err)
		assert.Equal(t, "1.4 long\n1.5 long\n", string(text), "the log itself has no marks")

		for after, want := range map[time.Duration][]string{
			0:                       {"0.0", "0.1", "0.2"},
			1500 * time.Millisecond: {"0.1", "0.2", "0.3"},
			3500 * time.Millisecond: {"0.3", "0.4", "0.5"},
			5 * time.Second:         {"0.4", "0.5", "1.0"},
			7010 * time.Millisecond: {"1.0", "1.1", "1.2"},
			time.Hour:               {"1.5"},
		} {
			assert.Equal(t, want, wordsFrom(t, l, start.Add(after)), after)
		}
		require.EqualError(t, ReadFrom(l, "shop", start.Add(-time.Second), 1, nil), "app shop has no log of that time")
		require.Error(t, ReadFrom(l, "sho", start, 1, nil))

		earlier, err := EarlierLines(l, "shop", 3)
		require.NoError(t, err)
		assert.Equal(t, []string{"0.3", "0.4", "0.5"}, firstWords(earlier))
		assert.Regexp(t, logName, last+olderSuffix+timesSuffix, "the marks are removed with their run")
	})
}

func firstWords(lines []Line) (words []string) {
	for _, line := range lines {
		words = append(words, strings.Fields(line.Text)[0])
	}
	return words
}

// wordsFrom returns the first words of three lines of the app shop, from the one before a time on.
func wordsFrom(t *testing.T, l layout.Layout, at time.Time) []string {
	t.Helper()
	var lines []Line
	require.NoError(t, ReadFrom(l, "shop", at, 1, func(line Line) bool {
		lines = append(lines, line)
		return len(lines) < 3
	}))
	return firstWords(lines)
}
