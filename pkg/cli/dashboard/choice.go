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
	// slowListEvery is that of a list that is expensive or rarely changes, such as the options of a filter.
	slowListEvery = 15 * time.Second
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

// chooseApp returns the app that the query names, or else the first one with the highest rank. An app that has nothing to
// show has the rank 0. An open page stays with an app that has had a higher one.
func (r *request) chooseApp(ctx context.Context, rank func(ctx context.Context, app string) int) (appChoice, error) {
	ids, err := r.apps(ctx)
	if err != nil {
		return appChoice{}, err
	}
	c := appChoice{App: r.Get("app")}
	if earlier := r.chosenApp.Load(); earlier != nil {
		c.App = *earlier
	}
	c.Apps = withChosen(ids, c.App)
	if c.App != "" {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	ranks := make([]int, len(ids))
	var group panics.Group
	group.SetLimit(probesAtOnce)
	for i, id := range ids {
		group.Go(func() error {
			ranks[i] = rank(ctx, id)
			return nil
		})
	}
	_ = group.Wait() // none fails
	highest := slices.Max(ranks)
	c.App = ids[slices.Index(ranks, highest)]
	if highest > 0 {
		r.chosenApp.Store(new(c.App))
	}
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
