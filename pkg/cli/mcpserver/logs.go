package mcpserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// logPage is the number of lines in a response, and maxSearched how many of the last lines of each log a filter reads.
	logPage, maxSearched = 50, 20000
	// maxPodLogs is the number of pods whose logs one call reads.
	maxPodLogs = 20
)

type logsInput struct {
	App      string `json:"app,omitempty" jsonschema:"app ID; all apps if left out"`
	Level    string `json:"level,omitempty" jsonschema:"warn or error: only lines of at least this level, with their stack traces"`
	Contains string `json:"contains,omitempty" jsonschema:"only lines with this text in any case, and two lines around each"`
	From     string `json:"from,omitempty" jsonschema:"app or sidecar; both if left out"`
	At       string `json:"at,omitempty" jsonschema:"a time in RFC 3339: the lines from just before it, instead of the last ones"`
	paged
}

func (s *server) addLogs() {
	add(s, reads("logs", "Logs",
		"Shows the last lines of the output of apps and their sidecars, also after an app has stopped. In a cluster, only those of sidecars."), withSource(readLogs))
}

func (in logsInput) filter(c *call) (f *logsearch.Filter, err error) {
	if err := cmp.Or(oneOf("level", in.Level, "warn", "error"), oneOf("from", in.From, "app", "sidecar"), inPath("app", in.App)); err != nil {
		return nil, err
	}
	f = &logsearch.Filter{
		Search: logsearch.For(in.Contains), Origin: in.From, InCluster: c.InCluster(), Mask: c.redactor.Text,
		Level: map[string]logsearch.Level{"warn": logsearch.Warn, "error": logsearch.Error}[in.Level],
	}
	if f.Search != nil {
		f.Context = 2
	}
	if c.InCluster() {
		f.Origin = "" // there, it is the pod
		if in.From == "app" {
			return nil, usage(`in a cluster, this tool has only the logs of sidecars: use "kubectl logs" for the app's`)
		}
	}
	if in.At != "" {
		if f.Since, err = time.Parse(time.RFC3339Nano, in.At); err != nil {
			return nil, usage("at is %q: use a time such as 2026-01-31T12:00:00Z", in.At)
		}
	}
	return f, nil
}

func readLogs(ctx context.Context, c *call, in logsInput) (response, error) {
	filter, err := in.filter(c)
	if err != nil {
		return response{}, err
	}
	a := response{
		title: "The last lines, oldest first.", size: logPage, long: filter.Search != nil, whole: `Give contains to see more of a line, or run "dapr logs".`,
		next: `Narrow the log with level or contains, give at for the lines around a time, or pass a trace ID to "traces".`,
	}
	tail := logsearch.MaxBatch + 1
	if filter.Narrows() {
		tail = maxSearched
	}
	read := c.readFiles
	if c.InCluster() {
		read = c.readPods
	}
	a.problem = read(ctx, in.App, filter, tail)
	if a.problem != nil && filter.Count() == 0 {
		return a, a.problem
	}
	batch := filter.Take()
	lines := slices.Concat(batch.Earlier, batch.Lines)
	if in.At == "" {
		a.upwards = true
		slices.Reverse(lines)
	} else {
		a.title = "The lines from just before that time."
	}
	list(&a, lines, in.Skip, func(l logsearch.Line) any {
		return object{"time", l.Time, "app", l.App, "from", l.Origin, "text", l.Text()}
	})
	if len(a.items) == 0 {
		a.title, a.next = "No lines match.", `Leave out the filters, or call "apps". On this machine, only apps of "dapr run" have logs.`
	}
	if len(a.items) <= logPage && (batch.Skipped > 0 || filter.Count() >= tail || in.At != "") {
		a.omitted = `other parts of the logs, which were not searched. Give at for another time, or run "dapr logs".`
	}
	return a, nil
}

func (c *call) readFiles(ctx context.Context, app string, filter *logsearch.Filter, tail int) (err error) {
	ids := []string{app}
	if app == "" {
		if ids, err = logs.AppsWithLogs(c.LogLayout()); err != nil {
			return err
		}
	}
	for _, id := range ids {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if filter.Since.IsZero() {
			follower := &logs.Follower{Layout: c.LogLayout(), AppID: id, Tail: tail}
			err = errors.Join(err, follower.Read(func(l logs.Line) { filter.Add(id, l.Time, l.Text) }))
			follower.Close()
			continue
		}
		before, after, missing := logs.LinesAt(c.LogLayout(), id, filter.Since, logsearch.LinesBefore, logsearch.LinesAfter)
		for _, l := range slices.Concat(before, after) {
			filter.Add(id, l.Time, l.Text)
		}
		err = errors.Join(err, missing)
	}
	return err
}

func (c *call) readPods(ctx context.Context, app string, filter *logsearch.Filter, tail int) error {
	all, err := c.Sidecars(ctx, app)
	if err != nil {
		return err
	}
	pods := all[:min(len(all), maxPodLogs)]
	errs := make([]error, len(pods))
	var group panics.Group
	for i, s := range pods {
		group.Go(func() error {
			errs[i] = c.readPod(ctx, s, filter, tail)
			return nil
		})
	}
	_ = group.Wait() // none fails
	if len(pods) < len(all) {
		err = fmt.Errorf("these are the logs of %d of %d pods: give app, or use kubectl", len(pods), len(all))
	}
	return errors.Join(errors.Join(errs...), err, context.Cause(ctx))
}

func (c *call) readPod(ctx context.Context, s sidecars.Sidecar, filter *logsearch.Filter, tail int) error {
	out := &lineWriter{prefix: s.Name + ": ", to: filter.Writer(s.AppID)}
	return c.Cluster.SidecarLogs(ctx, s.Pod, out, kubernetes.LogOptions{Tail: tail})
}

// lineWriter passes on one line at a time, with a prefix. It drops what the filter would not keep of a long line.
type lineWriter struct {
	prefix string
	to     io.Writer
	line   []byte
}

// Write implements io.Writer.
func (w *lineWriter) Write(data []byte) (int, error) {
	for part := range bytes.Lines(data) {
		w.line = append(w.line, part[:min(len(part), logsearch.MaxLine-len(w.line))]...)
		if bytes.HasSuffix(part, []byte("\n")) {
			if _, err := w.to.Write(append([]byte(w.prefix), w.line...)); err != nil {
				return 0, err
			}
			w.line = w.line[:0]
		}
	}
	return len(data), nil
}
