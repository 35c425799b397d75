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
	var r *logReader
	defer func() {
		if r != nil {
			_ = r.close() // it has only read
		}
	}()
	current := ""
	for round := 0; ; round++ {
		if r != nil {
			if _, err := r.copyTo(w); err != nil {
				return err
			}
		}
		if round%10 == 0 {
			path, err := latestLog(l.Logs(), appID)
			if err == nil && path != current {
				if r != nil {
					_ = r.close()
				}
				if r, err = openLogReader(path); err == nil && current == "" && tail >= 0 {
					err = r.seekTail(tail)
				}
				current = path
			}
			if err != nil {
				return err
			}
		}
		if !backoff.Sleep(ctx, pause) {
			return nil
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
