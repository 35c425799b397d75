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

func TestAFollowerGoesOnWithALaterRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout.Layout{Root: t.TempDir()}
		run := func(text string) {
			files, err := Create(Options{Layout: l, AppID: "shop", NoApp: true, NoSidecar: true}, time.Now())
			require.NoError(t, err)
			defer files.Close()
			fmt.Fprint(files.Both, text)
		}
		f := Follower{Layout: l, AppID: "shop", Tail: 1}
		defer f.Close()
		var out strings.Builder
		collect := func(line Line) { out.WriteString(line.Text + "\n") }
		require.ErrorContains(t, f.Read(collect), "has no logs")

		run("a\nb\n")
		require.NoError(t, f.Read(collect))
		time.Sleep(time.Second)
		run("c\nd\n")
		for range 20 {
			time.Sleep(100 * time.Millisecond)
			require.NoError(t, f.Read(collect))
		}
		require.Equal(t, "b\nc\nd\n", out.String(), "the tail limits only the first run")
	})
}
