package dashboard

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
)

func (s *Server) addLogs() {
	s.view(view{path: "logs", template: "logs", title: "Logs", icon: "logs", parts: []part{
		{name: "logs-filters", every: slowListEvery, load: func(ctx context.Context, r *request) (any, error) {
			ids, _ := r.Source.Place().AppsWithLogs(ctx) // the other part shows the error
			return withChosen(ids, r.Get("id")), nil
		}},
		{name: "logs-lines", follow: followLog},
	}})
}

// followLog sends the end of the logs and then their new lines, or once the lines of a time or a trace.
func followLog(ctx context.Context, r *request, send func(any)) error {
	if r.Source.ByAddress() {
		return &notice{Icon: "logs", Title: "A sidecar's API has no logs", Text: `Read them where it runs, for example with "docker compose logs" or journalctl.`}
	}
	filter, err := newLogFilter(ctx, r)
	if err != nil {
		return err
	}
	if err := r.needLogs(ctx); err != nil {
		return err
	}
	if !r.FollowsLog() {
		return sendPast(ctx, r, filter, send)
	}
	q := filter.Query(r.Get("id"), logsearch.MaxBatch)
	isFirst := true
	q.Flush = func() {
		if batch := take(filter); isFirst || len(batch.Lines) > 0 {
			send(batch)
		}
		isFirst = false
	}
	if err := r.Source.Place().ReadLogs(ctx, q, filter.Add); err != nil {
		return noLogs("No logs", err)
	}
	return nil
}

// FollowsLog reports whether the page shows new lines, and not those of a time or a trace.
func (r *request) FollowsLog() bool { return r.Get("at") == "" && r.Get("trace") == "" }

// needLogs returns a notice if the query asks for all apps, and none has a log.
func (r *request) needLogs(ctx context.Context) error {
	if r.Get("id") != "" {
		return nil
	}
	ids, err := r.Source.Place().AppsWithLogs(ctx)
	switch {
	case err != nil || len(ids) > 0:
		return err
	case r.Source.InCluster():
		return r.noneRunning(ctx)
	}
	return &notice{Icon: "logs", Title: "No logs yet", Text: "Start an app with its sidecar, and the output of both appears here.", Command: r.noApps().Command}
}

// sendPast leaves out the apps that have no log of that time.
func sendPast(ctx context.Context, r *request, filter *logsearch.Filter, send func(any)) error {
	err := filter.Read(ctx, r.Source.Place(), r.Get("id"), 0)
	if err != nil && filter.Count() == 0 {
		return noLogs("No logs for this time", err)
	}
	send(take(filter))
	return nil
}

func noLogs(title string, err error) error {
	if sleeping, ok := errors.AsType[*scaledtozero.Error](err); ok {
		return &notice{Icon: "logs", Title: title, Text: "The logs of " + sleeping.App.ID + " appear here when it wakes."}
	}
	if errors.Is(err, source.ErrTooManyLogs) {
		return &notice{Icon: "logs", Title: "Choose an app", Text: "This namespace has too many apps for one page of logs."}
	}
	return &notice{Icon: "logs", Title: title, Text: `Logs exist only for pods and for apps started with "dapr run", and old logs are removed (` + err.Error() + ")."}
}
