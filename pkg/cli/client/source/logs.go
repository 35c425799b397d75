package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// MaxSearched is the number of past lines of an app that a search reads, where it cannot read all.
	MaxSearched = 20000
	// LinesBefore is the number of lines that are read before a given time, and linesFrom the number from that time on.
	LinesBefore, linesFrom = 5, 2000
	// maxClusterLogs is the number of apps in a cluster whose logs are read together.
	maxClusterLogs = 20
	// flushEvery is the pause between two calls of LogQuery.Flush.
	flushEvery = 250 * time.Millisecond
	// pastTimeout is how long the past lines of pods may delay the first Flush. A node that is down does not respond.
	pastTimeout = 10 * time.Second
)

var (
	// ErrNoLogsInAPI is the error of reading the logs of sidecars at given addresses.
	ErrNoLogsInAPI = errors.New(`a sidecar's API has no logs: read them where it runs, for example with "docker compose logs" or journalctl`)
	// ErrTooManyLogs means that a query must name fewer apps.
	ErrTooManyLogs = fmt.Errorf("in a cluster, the logs of at most %d apps are read together: choose one app", maxClusterLogs)
)

// LogLine is a line of an app or of its sidecar.
type LogLine struct {
	// Pod is "" on this machine.
	App, Pod string
	// Time is zero if it is not known.
	Time time.Time
	// Text has the prefix with which "dapr logs" names the program, and no line feed.
	Text string
}

// LogQuery chooses what Place.ReadLogs reads. A cluster cannot seek in a log, so it may pass lines outside From and Until.
type LogQuery struct {
	// Apps is empty for all apps that have logs.
	Apps []string
	// Tail is the number of past lines of each app's latest run. Below 0 means all, or in a cluster MaxSearched.
	Tail int
	// EarlierRuns adds up to MaxSearched lines of the runs before that. A container's previous run is always included.
	EarlierRuns bool
	// From, unless it is zero, replaces those fields: the lines begin just before it, in whichever run. Until may be zero.
	From, Until time.Time
	// Flush, unless it is nil, makes the reading go on with new lines until its context ends. It is called after the past
	// lines, and then four times a second. It cannot be used with From.
	Flush func()
}

func (q LogQuery) apps(ctx context.Context, p Place) ([]string, error) {
	if len(q.Apps) > 0 {
		return q.Apps, nil
	}
	return p.AppsWithLogs(ctx)
}

func (addresses) ReadLogs(context.Context, LogQuery, func(LogLine)) error { return ErrNoLogsInAPI }

func (m machine) ReadLogs(ctx context.Context, q LogQuery, visit func(LogLine)) error {
	followers := make(map[string]*logs.Follower)
	defer func() {
		for _, f := range followers {
			f.Close()
		}
	}()
	for {
		ids, err := q.apps(ctx, m)
		for _, id := range ids {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			err = errors.Join(err, m.readLog(id, q, followers, func(l logs.Line) { visit(LogLine{App: id, Time: l.Time, Text: l.Text}) }))
		}
		if err != nil || q.Flush == nil {
			return err
		}
		q.Flush()
		if !backoff.Sleep(ctx, flushEvery) {
			return nil
		}
	}
}

// readLog passes the lines of an app that its follower has not read yet.
func (m machine) readLog(id string, q LogQuery, followers map[string]*logs.Follower, visit func(logs.Line)) error {
	if !q.From.IsZero() {
		return m.readPeriod(id, q, visit)
	}
	if followers[id] != nil {
		return followers[id].Read(visit)
	}
	if q.EarlierRuns {
		earlier, err := logs.EarlierLines(m.LogLayout(), id, MaxSearched)
		if err != nil {
			return err
		}
		for _, line := range earlier {
			visit(line)
		}
	}
	followers[id] = &logs.Follower{Layout: m.LogLayout(), AppID: id, Tail: q.Tail}
	return followers[id].Read(visit)
}

func (m machine) readPeriod(id string, q LogQuery, visit func(logs.Line)) error {
	count := 0
	return logs.ReadFrom(m.LogLayout(), id, q.From, LinesBefore, func(line logs.Line) bool {
		visit(line)
		count++
		if q.Until.IsZero() {
			return count < LinesBefore+linesFrom
		}
		return !line.Time.After(q.Until)
	})
}

func (c cluster) ReadLogs(ctx context.Context, q LogQuery, visit func(LogLine)) error {
	found, err := c.findLogs(ctx, q)
	if err != nil {
		return err
	}
	visitPod := func(l kubernetes.LogLine) {
		if !l.IsRest { // Nothing shows that much of a line, and a part of a secret could not be masked.
			visit(LogLine{App: l.App, Pod: l.Pod, Time: l.Time, Text: l.Prefixed()})
		}
	}
	if q.Flush == nil {
		return readPast(ctx, found, visitPod)
	}
	limited, cancel := context.WithTimeout(ctx, pastTimeout)
	defer cancel()
	_ = readPast(limited, found, visitPod) // Follow tries those logs again, and reports their errors.

	following, ctx := panics.WithContext(ctx)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	following.Go(func() error {
		return found.Follow(ctx, visitPod, func(err error) { visit(LogLine{Time: time.Now(), Text: "ERROR " + err.Error()}) })
	})
	q.Flush()
	for backoff.Sleep(ctx, flushEvery) {
		q.Flush()
	}
	if err := following.Wait(); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// findLogs returns the logs of the pods that exist now.
func (c cluster) findLogs(ctx context.Context, q LogQuery) (*kubernetes.AppLogs, error) {
	ids, err := q.apps(ctx, c)
	if err != nil {
		return nil, err
	}
	if len(ids) > maxClusterLogs {
		return nil, ErrTooManyLogs
	}
	found, err := c.Cluster.FindAppLogs(ctx, c.Namespace, ids...)
	if err != nil {
		return nil, err
	}
	if len(found.Pods()) == 0 && len(ids) > 0 { // The error says whether the app sleeps or is unknown.
		_, err = c.Cluster.FindApp(ctx, c.Namespace, ids[0], "")
	}
	found.Tail = q.Tail
	if q.Tail < 0 || !q.From.IsZero() {
		found.Tail = MaxSearched
	}
	return found, err
}

func readPast(ctx context.Context, found *kubernetes.AppLogs, visit func(kubernetes.LogLine)) error {
	past, err := found.Past(ctx)
	for _, line := range past {
		visit(line)
	}
	return err
}
