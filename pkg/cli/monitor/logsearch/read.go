package logsearch

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
)

// Query returns what must be read for the filter, of one app, or of all if app is "". tail is the number of past lines
// that fill a page if none is left out.
func (f *Filter) Query(app string, tail int) source.LogQuery {
	q := source.LogQuery{Tail: tail, From: f.Since, EarlierRuns: f.Search != nil}
	if app != "" {
		q.Apps = []string{app}
	}
	switch {
	case !f.Narrows():
	case app == "":
		q.Tail = source.MaxSearched
	default:
		q.Tail = -1
	}
	return q
}

// Narrows reports whether the filter leaves out lines, so that more must be read to fill a page.
func (f *Filter) Narrows() bool { return f.Search != nil || f.Origin != "" || f.Level > Info }

// Read adds the past lines of one app, or of all if app is "". An error may concern only some of the logs. tail is as in Query.
func (f *Filter) Read(ctx context.Context, place source.Place, app string, tail int) (err error) {
	if f.During == nil {
		return place.ReadLogs(ctx, f.Query(app, tail), f.Add)
	}
	apps := []string{app}
	if app == "" {
		apps, err = place.AppsWithLogs(ctx)
	}
	for _, q := range f.During.queries(apps) {
		err = errors.Join(err, place.ReadLogs(ctx, q, f.Add))
	}
	return err
}
