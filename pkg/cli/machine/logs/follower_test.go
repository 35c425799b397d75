package logs

import (
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

func TestFollowerKnowsTheTimeOfEachLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, start := layout.Layout{Root: t.TempDir()}, time.Now()
		f := Follower{Layout: l, AppID: "shop", Tail: 5}
		defer f.Close()
		read := func() (got []string) {
			require.NoError(t, f.Read(func(line Line) { got = append(got, fmt.Sprint(line.Text, "@", line.Time.Sub(start).Seconds())) }))
			return got
		}
		run := func() *Files {
			files, err := Create(Options{Layout: l, AppID: "shop", NoApp: true, NoSidecar: true}, time.Now())
			require.NoError(t, err)
			t.Cleanup(func() { files.Close() })
			files.Both.limit = 4 * int64(len("a\n"))
			return files
		}
		write := func(files *Files, letters string) {
			for _, letter := range letters {
				fmt.Fprintf(files.Both, "%c\n", letter)
				time.Sleep(time.Second)
			}
		}
		require.ErrorContains(t, f.Read(nil), "has no logs")

		files := run()
		write(files, "abcdef")
		require.Equal(t, []string{"b@1", "c@2", "d@3", "e@4", "f@5"}, read(), "the tail begins in the older file")
		write(files, "ghi")
		require.Equal(t, []string{"g@6", "h@7", "i@8"}, read(), "the open file was rotated")
		fmt.Fprint(files.Both, "j")
		require.Empty(t, read())
		write(files, "k")
		files = run()
		write(files, "l")
		require.Equal(t, []string{"jk@9", "l@10"}, read(), "a later run follows")

		write(files, "m")
		require.NoError(t, os.Remove(files.Both.Path()+timesSuffix))
		var got []Line
		require.NoError(t, f.Read(func(line Line) { got = append(got, line) }))
		require.Equal(t, []Line{{Text: "m"}}, got)
	})
}
