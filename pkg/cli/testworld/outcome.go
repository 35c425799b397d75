package testworld

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/actors"
	"github.com/hyperdapr/dapr/pkg/cli/internal/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/cli/testops"
	"github.com/hyperdapr/dapr/pkg/internal/keptapp"
)

// maxKeptActors limits the active actors of a type that a kept run lists.
const maxKeptActors = 1000

// crashes returns an error that names the programs of a stopped group that have crashed. The report has those of their
// last lines that logLines lacks: a sidecar's, and those of an app that has started again.
func crashes(g *runner.Group) (report []Section, err error) {
	for _, c := range g.Crashes() {
		reported := slices.ContainsFunc(g.Members(), func(m runner.Member) bool { return slices.Equal(m.LastLines, c.LastLines) })
		if err = errors.Join(err, c); len(c.LastLines) > 0 && !reported {
			report = append(report, Section{"Last lines of " + c.Program + " before its crash", c.LastLines})
		}
	}
	return report, err
}

// reportUnusedFaults warns of each fault that has never hit, because the test that has injected it may prove nothing.
// It returns the same for the answer to DELETE /environment.
func (w *world) reportUnusedFaults(ctx context.Context, warn func(format string, args ...any)) []Section {
	if w.service.Ended() {
		return nil
	}
	unused, err := testops.New(w.api, nil).UnusedFaults(ctx)
	if err != nil {
		warn("The unused faults cannot be read: %v", err)
	}
	if unused.Count == 0 {
		return nil
	}
	s := Section{Title: fmt.Sprintf("Faults that were never used (%d)", unused.Count)}
	for _, f := range unused.Faults {
		text, _ := json.Marshal(f) // it has come as JSON
		s.Lines = append(s.Lines, string(text))
		warn("A fault was never used, because it has hit no call: %s", string(text))
	}
	if more := unused.Count - len(unused.Faults); more > 0 {
		warn("%d more faults were never used", more)
	}
	return []Section{s}
}

// describeKept writes down what "dapr dashboard --kept" cannot ask the apps of a kept world. It is called after the
// start and before the end, so an app that has ended in between keeps its first description.
func (w *world) describeKept(ctx context.Context, apps []runner.RunOptions, warn func(format string, args ...any)) {
	if !w.keep {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for i := range apps {
		app := &apps[i]
		found, err := actors.OnMachine(w.layout, actors.Scope{
			Namespace: cmp.Or(namespaceOf(app), "default"), AppID: app.AppID, Token: process.Lookup(app.Env, "DAPR_API_TOKEN"),
		})
		if err != nil {
			continue // it has ended
		}
		kept, err := sidecars.Ask(ctx, found.Set[0], func(c sidecarapi.Client) (keptapp.App, error) { return describeApp(ctx, c) })
		if err == nil {
			err = kept.Write(keptapp.File(w.layout.Root, app.AppID))
		}
		if err != nil {
			warn("The kept run may not show the dead letters and actors of %s: %v", app.AppID, err)
		}
	}
}

func describeApp(ctx context.Context, c sidecarapi.Client) (keptapp.App, error) {
	kept := keptapp.App{Actors: make(map[string][]string)}
	m, err := c.Metadata(ctx)
	if err != nil {
		return kept, err
	}
	for _, s := range m.Subscriptions {
		if s.DeadLetterTopic != "" {
			kept.Subscriptions = append(kept.Subscriptions, keptapp.Subscription{PubSub: s.Pubsub, Topic: s.Topic, DeadLetterTopic: s.DeadLetterTopic})
		}
	}
	for _, t := range m.Actors.Hosted {
		if actors.IsInternal(t.Type) {
			continue
		}
		listed, err := c.Actors(ctx, t.Type, maxKeptActors)
		if err != nil {
			return kept, err
		}
		var ids []string
		for _, a := range listed.Active {
			ids = append(ids, a.ID)
		}
		slices.Sort(ids)
		kept.Actors[t.Type] = ids
	}
	return kept, nil
}
