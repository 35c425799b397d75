package logs

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

func TestFollowRunsGoesOnWithALaterRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout.Layout{Root: t.TempDir()}
		run := func(text string) {
			files, err := Create(Options{Layout: l, AppID: "shop", NoApp: true, NoSidecar: true}, time.Now())
			require.NoError(t, err)
			defer files.Close()
			fmt.Fprint(files.Both, text)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		require.ErrorContains(t, FollowRuns(ctx, l, io.Discard, "shop", 1), "has no logs")

		run("a\nb\n")
		_, closed := io.Pipe()
		closed.Close()
		require.ErrorIs(t, FollowRuns(ctx, l, closed, "shop", 1), io.ErrClosedPipe)

		var out strings.Builder
		ended := make(chan error, 1)
		go func() { ended <- FollowRuns(ctx, l, &out, "shop", 1) }()
		time.Sleep(time.Second)
		synctest.Wait()
		run("c\nd\n")
		require.NoError(t, <-ended)
		require.Equal(t, "b\nc\nd\n", out.String(), "the tail limits only the first run")
	})
}
