// Package logs shows the output of apps and sidecars, writes it to files, and reads these files.
package logs

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// ShowOptions are options of Show.
type ShowOptions struct {
	AppID string
	// Follow shows new lines until the app ends.
	Follow bool
	// Tail is the number of lines to show from the end of the log. Below 0 means all.
	Tail int
	// ByTime makes ShowSeveral merge the lines of the apps in the order of their times.
	ByTime bool
}

// Show writes the log of an app's current or last run to w, with the lines of the app and
// its sidecar.
func Show(ctx context.Context, l layout.Layout, w io.Writer, o ShowOptions) error {
	return show(ctx, l, o, func(r *logReader) (int64, error) { return r.copyTo(w) })
}

// ShowLines is like Show, but passes each line with its time to visit. An error of visit ends it.
func ShowLines(ctx context.Context, l layout.Layout, o ShowOptions, visit func(appID string, line Line) error) error {
	return show(ctx, l, o, func(r *logReader) (int64, error) {
		return r.eachLine(func(line Line) error { return visit(o.AppID, line) })
	})
}

// copier passes on what a reader has not read yet, and returns its size in bytes.
type copier func(*logReader) (int64, error)

func show(ctx context.Context, l layout.Layout, o ShowOptions, copyNew copier) error {
	path, err := latestLog(l, o.AppID)
	if err != nil {
		return err
	}
	r, err := openLogReader(path)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	defer func() { _ = r.close() }() // it has only read
	if o.Tail >= 0 {
		if err := r.seekTail(o.Tail); err != nil {
			return fmt.Errorf("read log %s: %w", path, err)
		}
	}
	if _, err := copyNew(r); err != nil || !o.Follow {
		return err
	}
	return follow(ctx, l, copyNew, r, o.AppID)
}

// seekTail seeks to the start of the last n lines. lines is less than n if there are no more.
func seekTail(f io.ReadSeeker, n int) (lines int, err error) {
	const block = 64 << 10
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil || n == 0 || end == 0 {
		return 0, err
	}
	buf := make([]byte, block)
	for start := end; start > 0; {
		size := min(block, start)
		start -= size
		if _, err := f.Seek(start, io.SeekStart); err != nil {
			return 0, err
		}
		if _, err := io.ReadFull(f, buf[:size]); err != nil {
			return 0, err
		}
		for i := int(size) - 1; i >= 0; i-- {
			if buf[i] != '\n' || start+int64(i) == end-1 {
				continue
			}
			if lines++; lines == n {
				_, err := f.Seek(start+int64(i)+1, io.SeekStart)
				return lines, err
			}
		}
	}
	_, err = f.Seek(0, io.SeekStart)
	return lines + 1, err
}

// follow copies new lines until ctx ends, or for a second the app has neither run nor printed anything.
func follow(ctx context.Context, l layout.Layout, copyNew copier, r *logReader, appID string) error {
	const pause = 100 * time.Millisecond
	limit := time.Second // a run takes a moment to appear in the registry
	if at, err := r.files[0].Seek(0, io.SeekCurrent); err == nil && at == 0 {
		limit = local.Timeout // the log is empty while the sidecar waits for the local service
	}
	seen := time.Now()
	for {
		n, err := copyNew(r)
		if err != nil {
			return err
		}
		if n > 0 {
			seen, limit = time.Now(), time.Second
		}
		running, err := instances.List(l.Instances())
		if err != nil {
			return err
		}
		joined, _ := instances.Find(join.Layout(l).Instances(), appID) // as if none had joined a cluster
		for _, i := range append(running, joined...) {
			if i.AppID == appID && writesTo(l, i) {
				seen = time.Now()
			}
		}
		if time.Since(seen) > limit {
			_, err := copyNew(r) // the run may have ended since the copy above
			return err
		}
		if !backoff.Sleep(ctx, pause) {
			return nil
		}
	}
}
