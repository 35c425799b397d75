package logs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// ShowSeveral is like Show for several apps, and ignores o.AppID. Each line names its app. The past lines come app by
// app unless o.ByTime is set, and o.Tail counts them for each. With o.Follow, it goes on with later runs of the apps until
// none of them runs. It is an error if no app has a log.
func ShowSeveral(ctx context.Context, l layout.Layout, w io.Writer, appIDs []string, o ShowOptions) error {
	if !o.ByTime {
		return showSeveral(ctx, l, appIDs, o, appLog{out: w}, nil)
	}
	var merged Merger
	collect := func(appID string, line Line) error {
		merged.Add(appID, Line{line.Time, withAppID(line.Text, appID)})
		return nil
	}
	return showSeveral(ctx, l, appIDs, o, appLog{visit: collect}, func() error { return merged.Flush(w) })
}

// ShowSeveralLines is like ShowSeveral, but passes each line with its time to visit. An error of visit ends it.
func ShowSeveralLines(ctx context.Context, l layout.Layout, appIDs []string, o ShowOptions, visit func(appID string, line Line) error) error {
	return showSeveral(ctx, l, appIDs, o, appLog{visit: visit}, nil)
}

// showSeveral sends the lines of each app where those of to would go. It calls flush, which may be nil, after each pass
// over the apps.
func showSeveral(ctx context.Context, l layout.Layout, appIDs []string, o ShowOptions, to appLog, flush func() error) error {
	const (
		pause = 100 * time.Millisecond
		// linger covers the moment that a run takes to appear in the registry.
		linger = time.Second
		// searchEvery is the number of rounds between two looks for later runs.
		searchEvery = 5
	)
	all := make([]*appLog, len(appIDs))
	for i, id := range appIDs {
		all[i] = &appLog{id: id, out: to.out, visit: to.visit}
		defer all[i].close()
		if err := all[i].openLatest(l, o.Tail); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(all, func(a *appLog) bool { return a.reader != nil }) {
		return fmt.Errorf(`none of the apps %s has logs: start them with "dapr run -f"`, strings.Join(appIDs, ", "))
	}
	for round, seen := 1, time.Now(); ; round++ {
		running, err := instances.List(l.Instances())
		if err != nil {
			return err
		}
		if slices.ContainsFunc(running, func(i instances.Instance) bool { return slices.Contains(appIDs, i.AppID) && writesTo(l, i) }) {
			seen = time.Now()
		}
		over := !o.Follow || time.Since(seen) > linger
		for _, a := range all {
			if o.Follow && (over || round%searchEvery == 0) {
				if err := a.openLatest(l, -1); err != nil {
					return err
				}
			}
			if err := a.copyNew(); err != nil {
				return err
			}
		}
		if flush != nil {
			if err := flush(); err != nil {
				return err
			}
		}
		if over {
			return nil
		}
		if !backoff.Sleep(ctx, pause) {
			return nil
		}
	}
}

// appLog copies whole lines of the log of one app, so that they can be mixed with those of others.
type appLog struct {
	id  string
	out io.Writer
	// visit replaces out, unless it is nil.
	visit func(appID string, line Line) error
	// reader is nil while the app has no log.
	reader  *logReader
	partial []byte
}

// openLatest switches to the app's last run, if that is another one. It reads tail past lines, or all if tail is negative.
func (a *appLog) openLatest(l layout.Layout, tail int) error {
	path, _ := latestLog(l, a.id) // an app may not have started yet
	if path == "" || a.reader != nil && a.reader.path == path {
		return nil
	}
	if err := a.copyNew(); err != nil {
		return err
	}
	a.close()
	var err error
	if a.reader, err = openLogReader(path); err == nil && tail >= 0 {
		err = a.reader.seekTail(tail)
	}
	if err != nil {
		return fmt.Errorf("read log %s: %w", path, err)
	}
	return nil
}

func (a *appLog) copyNew() (err error) {
	switch {
	case a.reader == nil:
	case a.visit != nil:
		_, err = a.reader.eachLine(func(line Line) error { return a.visit(a.id, line) })
	default:
		_, err = a.reader.copyTo(a)
	}
	return err
}

func (a *appLog) close() {
	if a.reader != nil {
		_ = a.reader.close() // it has only read
	}
	a.reader, a.partial = nil, nil
}

// Write implements io.Writer.
func (a *appLog) Write(p []byte) (int, error) {
	a.partial = append(a.partial, p...)
	end := bytes.LastIndexByte(a.partial, '\n') + 1
	var lines []byte
	for line := range bytes.Lines(a.partial[:end]) {
		lines = append(lines, withAppID(string(line), a.id)...)
	}
	a.partial = a.partial[end:]
	_, err := a.out.Write(lines)
	return len(p), err
}

// withAppID adds the ID of an app to the prefix of a line from a single run, which lacks it.
func withAppID(line, appID string) string {
	for _, origin := range []string{"== APP", "== DAPR"} {
		if rest, single := strings.CutPrefix(line, origin+" == "); single {
			return origin + " - " + appID + " == " + rest
		}
	}
	return line
}
