package dashboard

import (
	"context"
	"html/template"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// listEvery is the pause between two loads of a list, which costs a store more than the figures of the overview.
	listEvery = 3 * time.Second
	// probeTimeout is how long chooseApp waits for the apps, and probesAtOnce how many it asks at the same time.
	probeTimeout, probesAtOnce = 3 * time.Second, 16
)

// appChoice is the app whose data a view shows.
type appChoice struct {
	App  string
	Apps []string
	// Problem stands in place of the data, so that another app can still be chosen.
	Problem template.HTML
}

// chooseApp returns the app that the query names, or else the first one that has something to show.
func (r *request) chooseApp(ctx context.Context, hasData func(ctx context.Context, app string) bool) (appChoice, error) {
	ids, err := r.apps(ctx)
	if err != nil {
		return appChoice{}, err
	}
	c := appChoice{App: r.Get("app"), Apps: withChosen(ids, r.Get("app"))}
	if c.App != "" {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	has := make([]bool, len(ids))
	var group panics.Group
	group.SetLimit(probesAtOnce)
	for i, id := range ids {
		group.Go(func() error {
			has[i] = hasData(ctx, id)
			return nil
		})
	}
	_ = group.Wait() // none fails
	c.App = ids[max(slices.Index(has, true), 0)]
	return c, nil
}

// withChosen adds the value from the query to the options of a filter, if they lack it.
func withChosen(options []string, chosen string) []string {
	if chosen == "" || slices.Contains(options, chosen) {
		return options
	}
	return append(slices.Clone(options), chosen)
}

func arguments(words string, operands []string, flags ...string) []string {
	return source.CommandArguments(words, operands, flags...)
}

func nonEmpty(values ...string) []string {
	return slices.DeleteFunc(values, func(v string) bool { return v == "" })
}
