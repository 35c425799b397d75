package logs

import (
	"context"
	"errors"
	"io"
	"net/url"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// FollowRuns is like Show with Follow, but goes on with each later run of the app, until ctx ends.
func FollowRuns(ctx context.Context, l layout.Layout, w io.Writer, appID string, tail int) error {
	const pause = 100 * time.Millisecond
	f := Follower{Layout: l, AppID: appID, Tail: tail}
	defer f.Close()
	for {
		var failed error
		err := f.Read(func(line Line) {
			if failed == nil {
				_, failed = io.WriteString(w, line.Text+"\n")
			}
		})
		if err = errors.Join(err, failed); err != nil || !backoff.Sleep(ctx, pause) {
			return err
		}
	}
}

// AppsWithLogs returns the ids of the apps that have run, sorted.
func AppsWithLogs(l layout.Layout) ([]string, error) {
	runs, err := lastRuns(l)
	var ids []string
	for _, run := range runs {
		if run.project != l.Project() {
			continue
		}
		if id, err := url.PathUnescape(run.app); err == nil {
			run.app = id
		}
		ids = append(ids, run.app)
	}
	slices.Sort(ids)
	return slices.Compact(ids), err
}
