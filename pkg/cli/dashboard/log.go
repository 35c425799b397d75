package dashboard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// batchEvery is the pause between two events with log lines.
	batchEvery = 250 * time.Millisecond
	// maxSearched is the number of past lines of a pod, or of each of all apps, that a filter reads.
	maxSearched = 20000
	// maxClusterLogs is the number of apps in a cluster whose logs one page follows. Each asks for its pods every second.
	maxClusterLogs = 20
	// settleTimeout is how long the first event waits for the past lines of pods, which arrive in any order.
	settleTimeout = 5 * time.Second
	// defaultContext and maxContext count the lines before and after a match.
	defaultContext, maxContext = 2, 20
)

func (s *Server) addLogs() {
	s.view(view{path: "logs", template: "logs", title: "Logs", icon: "logs", parts: []part{
		{name: "logs-filters", load: func(ctx context.Context, r *request) (any, error) {
			ids, _ := r.Source.Place().AppsWithLogs(ctx) // the other part shows the error
			return withChosen(ids, r.Get("id")), nil
		}},
		{name: "logs-lines", follow: followLog},
	}})
}

// loggedApps returns the app that the query names, or else all apps with logs.
func (r *request) loggedApps(ctx context.Context) ([]string, error) {
	if id := r.Get("id"); id != "" {
		return []string{id}, nil
	}
	ids, err := r.Source.Place().AppsWithLogs(ctx)
	switch {
	case err != nil:
		return nil, err
	case len(ids) == 0 && r.Source.InCluster():
		return nil, r.noneRunning(ctx)
	case len(ids) == 0:
		return nil, &notice{Icon: "logs", Title: "No logs yet", Text: "Start an app with its sidecar, and the output of both appears here.", Command: r.noApps().Command}
	case len(ids) > maxClusterLogs && r.Source.InCluster():
		return nil, &notice{Icon: "logs", Title: "Choose an app", Text: fmt.Sprintf("This namespace has %d apps, and a page follows the logs of at most %d.", len(ids), maxClusterLogs)}
	default:
		return ids, nil
	}
}

// logTail returns how many past lines of each log are read. Below 0 means all.
func (r *request) logTail(filter *logsearch.Filter) int {
	switch one := r.Get("id") != ""; {
	case filter.Narrows() && one && !filter.InCluster:
		return -1
	case filter.Narrows():
		return maxSearched
	case one && !filter.HideRoutine:
		return logsearch.MaxBatch / 5
	}
	return logsearch.MaxBatch // Fewer would leave gaps in the busiest app, or only routine lines.
}

// followLog sends the end of the logs and then their new lines, also those of later runs and new apps.
func followLog(ctx context.Context, r *request, send func(any)) error {
	if r.Source.ByAddress() {
		return &notice{Icon: "logs", Title: "A sidecar's API has no logs", Text: `Read them where it runs, for example with "docker compose logs" or journalctl.`}
	}
	filter, err := newLogFilter(r)
	if err != nil {
		return err
	}
	if filter.InCluster {
		return followPods(ctx, r, filter, send)
	}
	if !filter.Since.IsZero() {
		return sendMoment(ctx, r, filter, send)
	}
	followers := map[string]*logs.Follower{}
	defer func() {
		for _, f := range followers {
			f.Close()
		}
	}()
	for first := true; ; first = false {
		ids, err := r.loggedApps(ctx)
		if err != nil {
			return err
		}
		for _, id := range ids {
			if followers[id] == nil {
				followers[id] = &logs.Follower{Layout: r.Source.LogLayout(), AppID: id, Tail: r.logTail(filter)}
			}
			if err := followers[id].Read(func(l logs.Line) { filter.Add(id, l.Time, l.Text) }); err != nil {
				return noLogs(err)
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
		if batch := take(filter); first || len(batch.Lines) > 0 {
			send(batch)
		}
		if !backoff.Sleep(ctx, batchEvery) {
			return nil
		}
	}
}

func noLogs(err error) error {
	if sleeping, ok := errors.AsType[*scaledtozero.Error](err); ok {
		return &notice{Icon: "logs", Title: "No logs", Text: "The logs of " + sleeping.App.ID + " appear here when it wakes."}
	}
	return &notice{Icon: "logs", Title: "No logs", Text: `Logs exist only for pods and for apps started with "dapr run" (` + err.Error() + ")."}
}

// sendMoment sends the lines around a time. Apps that have no log of that time are left out.
func sendMoment(ctx context.Context, r *request, filter *logsearch.Filter, send func(any)) error {
	ids, err := r.loggedApps(ctx)
	if err != nil {
		return err
	}
	var missing []error
	for _, id := range ids {
		before, after, err := logs.LinesAt(r.Source.LogLayout(), id, filter.Since, logsearch.LinesBefore, logsearch.LinesAfter)
		if err != nil {
			missing = append(missing, err)
		}
		for _, l := range append(before, after...) {
			filter.Add(id, l.Time, l.Text)
		}
	}
	if len(missing) == len(ids) {
		return &notice{Icon: "logs", Title: "No logs for this time", Text: `Logs exist only for apps started with "dapr run", and old logs are removed (` + missing[0].Error() + ")."}
	}
	send(take(filter))
	return nil
}

// followPods is followLog for the apps that a cluster has at the start.
func followPods(ctx context.Context, r *request, filter *logsearch.Filter, send func(any)) error {
	ids, err := r.loggedApps(ctx)
	if err != nil {
		return err
	}
	following, ctx := panics.WithContext(ctx)
	defer following.Wait() //nolint:errcheck // the errors are causes of the context
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for _, id := range ids {
		following.Go(func() error {
			cancel(r.Source.Cluster.FollowSidecars(ctx, r.Source.Namespace, id, filter.Writer(id), r.logTail(filter)))
			return nil
		})
	}
	for read, began := 0, time.Now(); time.Since(began) < settleTimeout && backoff.Sleep(ctx, 2*batchEvery); read = filter.Count() {
		if read > 0 && read == filter.Count() {
			break
		}
	}
	for first := true; ctx.Err() == nil; first = false {
		if batch := take(filter); first || len(batch.Lines) > 0 {
			send(batch)
		}
		if !filter.Since.IsZero() {
			return nil
		}
		backoff.Sleep(ctx, batchEvery)
	}
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return noLogs(err)
	}
	return nil
}
