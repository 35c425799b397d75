package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
)

// defaultContext and maxContext count the lines before and after a match.
const defaultContext, maxContext = 2, 20

// logLine is a line with the methods that its template needs.
type logLine logsearch.Line

type logBatch struct {
	logsearch.Batch
	Lines, Earlier []logLine
}

func take(f *logsearch.Filter) logBatch {
	b := logBatch{Batch: f.Take()}
	for _, l := range b.Batch.Earlier {
		b.Earlier = append(b.Earlier, logLine(l))
	}
	for _, l := range b.Batch.Lines {
		b.Lines = append(b.Lines, logLine(l))
	}
	return b
}

// newLogFilter reads the query.
func newLogFilter(ctx context.Context, r *request) (f *logsearch.Filter, err error) {
	f = new(logsearch.Filter)
	switch {
	case r.Get("trace") != "":
		spans, err := r.spansOf(ctx, r.Get("trace"))
		if err != nil {
			return nil, err
		}
		f.During = logsearch.PeriodsOf(spans...)
	case r.Get("at") != "":
		f.Since, err = time.Parse(time.RFC3339Nano, r.Get("at"))
		if err != nil {
			return nil, &notice{Icon: "logs", Title: "Invalid timestamp in the URL", Text: "Use a timestamp such as 2026-01-31T12:00:00Z."}
		}
	}
	var known bool
	if f.Level, known = map[string]logsearch.Level{"": logsearch.Info, "warn": logsearch.Warn, "error": logsearch.Error}[r.Get("level")]; !known {
		return nil, &notice{Icon: "logs", Title: "Invalid level in the URL", Text: "Use warn or error."}
	}
	if f.Origin, f.Search = r.Get("from"), logsearch.For(r.Get("q")); f.Search == nil {
		f.HideRoutine = r.Get("routine") == "" // A search for an instance's ID finds its routine lines too.
		return f, nil
	}
	if f.Context, err = strconv.Atoi(r.LogContext()); err != nil || f.Context < 0 || f.Context > maxContext {
		return nil, &notice{Icon: "logs", Title: "Invalid context in the URL", Text: fmt.Sprintf("Use a number of lines from 0 to %d.", maxContext)}
	}
	return f, nil
}

// LogContext returns the number of lines to show around a match.
func (r *request) LogContext() string { return cmp.Or(r.Get("context"), strconv.Itoa(defaultContext)) }

// Tone returns the style for the line's level: "warn", "bad" or "".
func (l logLine) Tone() string { return [...]string{"", "warn", "bad"}[l.Level] }

// Hue is the colour of the app.
func (l logLine) Hue() string { return huesOf([]string{l.App})[l.App] }

// Clock returns the time, with the date unless that is today.
func (l logLine) Clock() string {
	if at := l.Time.Local(); at.Format(time.DateOnly) != time.Now().Format(time.DateOnly) {
		return at.Format("Jan 2, 15:04:05.000")
	}
	return l.Time.Local().Format("15:04:05.000")
}

// Trace returns the link to the trace that the line names. A warning or an error that names none leads to the app's
// traces up to its time. Otherwise it returns nil.
func (l logLine) Trace() *related {
	if id := logsearch.Line(l).TraceID(); id != "" {
		return &related{Label: "Trace", Link: link("trace", "id", id)}
	}
	if l.Level == logsearch.Info || l.Time.IsZero() || logsearch.Line(l).Continues() {
		return nil
	}
	const early = 25 * time.Millisecond // the time of a line is not exact
	return &related{Label: "Traces at this time", Link: link("traces", "app", l.App, "page", fmt.Sprint(l.Time.Add(early).UnixMilli(), "-0"))}
}
