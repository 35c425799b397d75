package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/dashboard/traffic"
	"github.com/hyperdapr/dapr/pkg/cli/internal/panics"
	"github.com/hyperdapr/dapr/pkg/cli/internal/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/cli/topics"
	"github.com/hyperdapr/dapr/pkg/cli/workflows"
	"github.com/hyperdapr/dapr/pkg/quantity"
	"github.com/hyperdapr/dapr/pkg/topicapi"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

const (
	// surveyEvery is the shortest time between two counts of dead letters, or of workflows. In a cluster, each needs a
	// tunnel to every app.
	surveyEvery, surveyClusterEvery = 5 * time.Second, 30 * time.Second
	// scansAtOnce is how many apps count their workflows at the same time. They often share a store.
	scansAtOnce = 4
	// maxAttentionItems is the length of the list, of which the first unfoldedItems are not folded.
	maxAttentionItems = 100
	unfoldedItems     = 6
	// codeNoWorkflows is the error of a sidecar that has no store for workflows.
	codeNoWorkflows = "ERR_ACTOR_RUNTIME_NOT_FOUND"
)

// attentionItem is something that needs attention, or that could not be read.
type attentionItem struct {
	Tone, Icon, Title, Text, Link string
	// Button is the form of an action that helps, or "".
	Button template.HTML
}

// attention is the list with which the overview begins.
type attention struct {
	Open, Folded []attentionItem
	Total        int
	// Pending names what has not been read yet.
	Pending []string
}

// namespaceState is what the overview remembers of a namespace.
type namespaceState struct {
	seen               lastSeen
	letters, workflows shared[[]attentionItem]
	sleepers           shared[sleepers]
}

func unread(what string, cause any, link string) attentionItem {
	return attentionItem{Tone: "warn", Icon: "alert", Title: "Could not read " + what, Text: fmt.Sprint(cause), Link: link}
}

// survey adds dead letters, workflows and the findings of doctor. It never waits for them: they are read in the
// background, and the more slowly, the less often.
func (a *attention) survey(ctx context.Context, r *request, state *namespaceState, running []traffic.App) (found []attentionItem) {
	every := surveyEvery
	if r.Source.InCluster() {
		every = surveyClusterEvery
	}
	add := func(what string, from *shared[[]attentionItem], find func(context.Context, *request, []traffic.App) []attentionItem) {
		items, ok := from.latest(ctx, every, func(ctx context.Context) []attentionItem { return find(ctx, r, running) })
		if found = append(found, items...); !ok {
			a.Pending = append(a.Pending, what)
		}
	}
	add("dead letters", &state.letters, findDeadLetters)
	add("workflows", &state.workflows, findWorkflows)
	f, ok := r.server.examined.latest(ctx, examineEvery, func(ctx context.Context) *findings { return examine(ctx, r) })
	if !ok {
		a.Pending = append(a.Pending, "diagnostics")
	} else if len(f.Problems) > 0 {
		found = append(found, attentionItem{Tone: "warn", Icon: "alert", Title: "Diagnostics found " + quantity.Count(len(f.Problems), "problem"), Text: f.Problems[0].Found, Link: "#diagnostics"})
	}
	return found
}

// list puts errors before warnings, and otherwise keeps the order.
func (a *attention) list(all []attentionItem) {
	slices.SortStableFunc(all, func(a, b attentionItem) int { return cmp.Compare(a.Tone, b.Tone) })
	open := min(len(all), unfoldedItems)
	a.Total, a.Open, a.Folded = len(all), all[:open], all[open:min(len(all), maxAttentionItems)]
}

// ofApps returns the apps that are not healthy, or whose figures are missing.
func (a *attention) ofApps(r *request, rows []appRow) (found []attentionItem) {
	for _, row := range rows {
		c := attentionItem{Tone: row.Health.Tone, Icon: "app", Title: row.ID + ": " + strings.ToLower(row.Health.Label), Text: row.Health.Why, Link: link("app", "id", row.ID)}
		if row.Startable {
			c.Button = r.Button("Start", "play", "small", link("app-start", "id", row.ID))
		}
		if c.Tone == "bad" || c.Tone == "warn" {
			found = append(found, c)
		} else if c.Tone == "" && !slices.Contains(a.Pending, "apps") {
			a.Pending = append(a.Pending, "apps")
		}
		if i := slices.IndexFunc(row.Sidecars, func(s traffic.Sidecar) bool { return s.Missing != "" }); i >= 0 {
			found = append(found, unread("the traffic of "+row.ID, row.Sidecars[i].Missing, c.Link))
		}
	}
	return found
}

// failingCalls returns the edges with recent failures, and the apps that fail requests which have no edge.
func failingCalls(rows []appRow, edges map[traffic.Edge]traffic.Rate) (found []attentionItem) {
	counts := func(r traffic.Rate) string { return number(r.Failed) + " of " + number(r.Total) + " failed." }
	explained := make(map[traffic.Node]bool)
	for _, e := range slices.SortedFunc(maps.Keys(edges), compareEdges) {
		if !edges[e].Failing || e.To.Kind == traffic.KindWorkflow { // findWorkflows knows which of them are still there
			continue
		}
		what := "Calls"
		if e.From.Kind == traffic.KindTopic || e.To.Kind == traffic.KindTopic {
			what = "Events"
		}
		explained[e.To] = true
		found = append(found, attentionItem{
			Tone: "bad", Icon: "traces", Title: what + " from " + e.From.Name + " to " + e.To.Name + " are failing", Text: counts(edges[e]), Link: edgeLink(e, edges[e]),
		})
	}
	for _, row := range rows {
		if row.Now.Failing && !explained[traffic.Node{Kind: traffic.KindApp, Name: row.ID}] {
			found = append(found, attentionItem{
				Tone: "bad", Icon: "traces", Title: "Requests to " + row.ID + " are failing", Text: counts(row.Now.Rate), Link: link("traces", "app", row.ID, "errors", "1"),
			})
		}
	}
	return found
}

// answering returns the apps of which a sidecar may answer and fits. ofApps reports the others.
func answering(running []traffic.App, fits func(traffic.Sidecar) bool) (ids []string) {
	for _, a := range running {
		if slices.ContainsFunc(a.Sidecars, func(s traffic.Sidecar) bool { return s.Silent == "" && fits(s) }) {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

func findDeadLetters(ctx context.Context, r *request, running []traffic.App) (found []attentionItem) {
	ids := answering(running, func(s traffic.Sidecar) bool {
		for _, sub := range s.Metadata.Subscriptions {
			if sub.DeadLetterTopic != "" {
				return true
			}
		}
		return !s.Asked
	})
	if len(ids) == 0 {
		return nil
	}
	all, err := r.Source.Sidecars(ctx, "")
	var subscribers []topics.Subscriber
	if err == nil {
		all.Set = slices.DeleteFunc(all.Set, func(s sidecars.Sidecar) bool { return !slices.Contains(ids, s.AppID) })
		subscribers, err = topics.List(ctx, all, topics.Selection{})
	}
	for _, s := range subscribers {
		view := link("events", "pubsub", s.PubSub, "topic", s.Topic, "app", s.AppID, "of", topicapi.DeadLetters)
		if hasDeadLetters(s) {
			count := quantity.Count(int(s.DeadLetters.Events), "dead letter")
			if s.DeadLetters.AtLeast {
				count = "at least " + count
			}
			found = append(found, attentionItem{Tone: "bad", Icon: "events", Title: s.AppID + " has " + count, Text: "From the topic " + s.Topic + ".", Link: view})
		} else if s.DeadLetterTopic != "" && s.DeadLetters == nil {
			found = append(found, unread("the dead letters of "+s.AppID+" from "+s.Topic, s.Problem, view))
		}
	}
	if err != nil {
		found = append(found, unread("all dead letters", err, "events"))
	}
	return found
}

func findWorkflows(ctx context.Context, r *request, running []traffic.App) []attentionItem {
	ids := answering(running, func(traffic.Sidecar) bool { return true }) // instances outlive their workers
	found := make([][]attentionItem, len(ids))
	var group panics.Group
	group.SetLimit(scansAtOnce)
	for i, id := range ids {
		group.Go(func() error {
			found[i] = workflowsOf(ctx, r, id)
			return nil
		})
	}
	_ = group.Wait() // none fails
	return slices.Concat(found...)
}

func workflowsOf(ctx context.Context, r *request, id string) (found []attentionItem) {
	statuses := []string{"FAILED", "STALLED"}
	counts, err := withWorkflows(ctx, r, id, func(app *workflows.App) (map[string]int, error) {
		return countWorkflows(ctx, app, workflowapi.Query{}, statuses...)
	})
	if err != nil && sidecarapi.ErrorCode(err) != codeNoWorkflows && !errors.As(err, new(*notice)) { // a notice: it has just stopped
		return []attentionItem{unread("the workflows of "+id, err, link("workflows", "app", id))}
	}
	for _, status := range statuses {
		if n := counts[status]; n > 0 {
			found = append(found, attentionItem{
				Tone: "bad", Icon: "workflows", Title: id + " has " + quantity.Count(n, strings.ToLower(status)+" workflow"), Link: link("workflows", "app", id, "status", status),
			})
		}
	}
	return found
}
