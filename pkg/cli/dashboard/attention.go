package dashboard

import (
	"context"
	"fmt"
	"html/template"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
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
	// Link leads to the details, and Command prints them.
	Link, Command string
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
	seen     lastSeen
	surveys  [len(attention.Surveys)]shared[[]attention.Item]
	sleepers shared[sleepers]
	// health is the text of noteHealth.
	health      atomic.Pointer[string]
	deadLetters topics.LastSeen
}

// noteHealth reports whether an app has come, gone or changed its state since the last call.
func (s *namespaceState) noteHealth(rows []appRow) (changed bool) {
	var text strings.Builder
	for _, row := range rows {
		fmt.Fprintln(&text, row.ID, row.Health.State)
	}
	before := s.health.Swap(new(text.String()))
	return before != nil && *before != text.String()
}

// survey adds the items of attention.Surveys and the findings of doctor. It never waits for them: they are read in the
// background, and the more slowly, the less often.
func (a *attentionList) survey(ctx context.Context, r *request, state *namespaceState, s attention.System) (found []attention.Item) {
	every := surveyEvery
	if !r.Source.OnMachine() {
		every = surveyClusterEvery
	}
	for i, survey := range attention.Surveys {
		items, ok := state.surveys[i].latest(ctx, every, func(ctx context.Context) []attention.Item { return survey.Find(ctx, r.Source, s) })
		if found = append(found, items...); !ok {
			a.Pending = append(a.Pending, survey.Of)
		}
	}
	f, ok := r.server.examined.latest(ctx, examineEvery, func(ctx context.Context) *attention.Findings {
		return attention.Examine(ctx, r.Source, r.PlainCommand("doctor"))
	})
	if !ok {
		a.Pending = append(a.Pending, "diagnostics")
	} else {
		found = append(found, attention.OfFindings(f.In(r.Source.Namespace))...)
	}
	return found
}

func (a *attentionList) list(r *request, items []attention.Item) {
	attention.Sort(items)
	all := make([]attentionItem, len(items))
	for i, item := range items {
		all[i] = attentionItem{Item: item, Link: item.View, Command: item.Command(r.Source)}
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
