package dashboard

import (
	"context"
	"html/template"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/dashboard/source"
	"github.com/hyperdapr/dapr/pkg/cli/dashboard/traffic"
	"github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/attention"
)

const (
	// surveyEvery is the shortest time between two counts of dead letters, or of workflows. In a cluster, each needs a
	// tunnel to every app.
	surveyEvery, surveyClusterEvery = 5 * time.Second, 30 * time.Second
	// maxAttentionItems is the length of the list, of which the first unfoldedItems are not folded.
	maxAttentionItems = 100
	unfoldedItems     = 6
)

// attentionItem is an item as its template needs it.
type attentionItem struct {
	attention.Item
	Link string
	// Button is the form of an action that helps, or "".
	Button template.HTML
}

// attentionList is the list with which the overview begins.
type attentionList struct {
	Open, Folded []attentionItem
	Total        int
	// Pending names what has not been read yet.
	Pending []string
}

// namespaceState is what the overview remembers of a namespace.
type namespaceState struct {
	seen                        lastSeen
	letters, delayed, workflows shared[[]attention.Item]
	sleepers                    shared[sleepers]
}

// survey adds dead letters, overdue events, workflows and the findings of doctor. It never waits for them: they are read in the
// background, and the more slowly, the less often.
func (a *attentionList) survey(ctx context.Context, r *request, state *namespaceState, running []traffic.App) (found []attention.Item) {
	every := surveyEvery
	if r.Source.InCluster() {
		every = surveyClusterEvery
	}
	add := func(what string, from *shared[[]attention.Item], find func(context.Context, source.Source, []traffic.App) []attention.Item) {
		items, ok := from.latest(ctx, every, func(ctx context.Context) []attention.Item { return find(ctx, r.Source, running) })
		if found = append(found, items...); !ok {
			a.Pending = append(a.Pending, what)
		}
	}
	add("dead letters", &state.letters, attention.DeadLetters)
	add("delayed events", &state.delayed, attention.OverdueEvents)
	add("workflows", &state.workflows, attention.Workflows)
	f, ok := r.server.examined.latest(ctx, examineEvery, func(ctx context.Context) *attention.Findings {
		return attention.Examine(ctx, r.Source, r.PlainCommand("doctor"))
	})
	if !ok {
		a.Pending = append(a.Pending, "diagnostics")
	} else {
		found = append(found, attention.OfFindings(f)...)
	}
	return found
}

func (a *attentionList) list(r *request, items []attention.Item) {
	attention.Sort(items)
	all := make([]attentionItem, len(items))
	for i, item := range items {
		all[i] = attentionItem{Item: item, Link: item.View}
		if item.View != attention.Diagnostics {
			all[i].Link = link(item.View, item.Query...)
		}
		if item.Start != "" {
			all[i].Button = r.Button("Start", "play", "small", link("app-start", "id", item.Start))
		}
	}
	open := min(len(all), unfoldedItems)
	a.Total, a.Open, a.Folded = len(all), all[:open], all[open:min(len(all), maxAttentionItems)]
}
