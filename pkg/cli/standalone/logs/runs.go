package logs

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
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
	entries, err := os.ReadDir(l.Logs())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var ids []string
	for _, e := range entries {
		if name, _, ok := splitLogName(e.Name()); ok {
			if id, err := url.PathUnescape(name); err == nil {
				name = id
			}
			ids = append(ids, name)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}
