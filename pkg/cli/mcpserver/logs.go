package mcpserver

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
)

// logPage is the number of lines in a response.
const logPage = 50

type logsInput struct {
	App      string `json:"app,omitempty" jsonschema:"app ID; all apps if left out"`
	Level    string `json:"level,omitempty" jsonschema:"warn or error: only lines of at least this level, with their stack traces"`
	Contains string `json:"contains,omitempty" jsonschema:"only lines with this text in any case, and two lines around each, also from earlier runs"`
	From     string `json:"from,omitempty" jsonschema:"app or sidecar; both if left out"`
	At       string `json:"at,omitempty" jsonschema:"a time in RFC 3339: the lines from just before it, instead of the last ones"`
	Trace    string `json:"trace,omitempty" jsonschema:"a trace ID: the lines that its apps printed during their spans"`
	paged
}

func (s *server) addLogs() {
	add(s, reads("logs", "Logs",
		"Shows the last lines of the output of apps and their sidecars, also after an app has stopped."), withSource(readLogs))
}

func (in logsInput) filter(ctx context.Context, c *call) (f *logsearch.Filter, err error) {
	if err := cmp.Or(oneOf("level", in.Level, "warn", "error"), oneOf("from", in.From, "app", "sidecar"), inPath("app", in.App)); err != nil {
		return nil, err
	}
	f = &logsearch.Filter{
		Search: logsearch.For(in.Contains), Origin: in.From, Mask: c.redactor.Text,
		Level: map[string]logsearch.Level{"warn": logsearch.Warn, "error": logsearch.Error}[in.Level],
	}
	if f.Search != nil {
		f.Context = 2
	}
	if in.Trace != "" {
		if in.At != "" {
			return nil, usage("give either trace or at")
		}
		spans, err := c.spansOf(ctx, in.Trace)
		if err != nil {
			return nil, err
		}
		f.During = logsearch.PeriodsOf(spans...)
	}
	if in.At != "" {
		if f.Since, err = time.Parse(time.RFC3339Nano, in.At); err != nil {
			return nil, usage("at is %q: use a time such as 2026-01-31T12:00:00Z", in.At)
		}
	}
	return f, nil
}

func readLogs(ctx context.Context, c *call, in logsInput) (response, error) {
	filter, err := in.filter(ctx, c)
	if err != nil {
		return response{}, err
	}
	a := response{
		title: "The last lines, oldest first.", size: logPage, long: filter.Search != nil, whole: `Give contains to see more of a line, or run "dapr logs".`,
		next: `Narrow the log with level or contains, give at for the lines around a time, or pass a trace ID to "traces".`,
	}
	const tail = logsearch.MaxBatch + 1
	read := tail
	if filter.Narrows() {
		read = source.MaxSearched
	}
	a.problem = filter.Read(ctx, c.Place(), in.App, tail)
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
		return object{"time", l.Time, "app", l.App, "pod", l.Pod, "from", l.Origin, "text", l.Text()}
	})
	if len(a.items) == 0 {
		a.title, a.next = "No lines match.", `Leave out the filters, or call "apps". On this machine, only apps of "dapr run" have logs.`
	}
	isPartial := batch.Skipped > 0 || filter.Count() >= read || in.At != ""
	if len(a.items) <= logPage && isPartial {
		a.omitted = `other parts of the logs, which were not searched. Give at for another time, or run "dapr logs".`
	}
	return a, nil
}
