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

		for after, want := range map[time.Duration][2][]string{
			0:                       {nil, []string{"0.0", "0.1"}},
			1500 * time.Millisecond: {[]string{"0.1"}, []string{"0.2", "0.3"}},
			3500 * time.Millisecond: {[]string{"0.3"}, nil},
			5 * time.Second:         {[]string{"0.4"}, []string{"0.5"}},
			7010 * time.Millisecond: {[]string{"1.0"}, []string{"1.1", "1.2"}},
			time.Hour:               {[]string{"1.5"}, nil},
		} {
			earlier, later, err := LinesAt(l, "shop", start.Add(after), 1, 2)
			require.NoError(t, err)
			assert.Equal(t, want, [2][]string{firstWords(earlier), firstWords(later)}, after)
		}
		_, _, err = LinesAt(l, "shop", start.Add(-time.Second), 1, 2)
		require.EqualError(t, err, "app shop has no log of that time")
		_, _, err = LinesAt(l, "sho", start, 1, 2)
		require.Error(t, err)
		assert.Regexp(t, logName, last+olderSuffix+timesSuffix, "the marks are removed with their run")
	})
}

func firstWords(lines []Line) (words []string) {
	for _, line := range lines {
		words = append(words, strings.Fields(line.Text)[0])
	}
	return words
}
