package testworld

import (
	"context"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/actors"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// This file writes what "dapr dashboard --kept" needs to open the directory of an environment that has ended.

// maxKeptActors limits the active actors of a type that a kept run lists.
const maxKeptActors = 1000

// describeKeptApps saves what the dashboard would otherwise ask the running sidecars. It is called after the start and
// before the end, so an app that has ended in between keeps its first description.
func (e *environment) describeKeptApps(ctx context.Context) {
	if !e.opts.Keep {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for i := range e.opts.Apps {
		app := &e.opts.Apps[i]
		found, err := e.sourceOf(app).Sidecars(ctx, app.AppID)
		if err != nil {
			continue // The app has ended.
		}
		describe := func(c sidecarapi.Client) (testapi.KeptApp, error) { return describeApp(ctx, c) }
		kept, err := sidecars.Ask(ctx, found[0], describe)
		if err == nil {
			err = kept.Write(testapi.KeptAppFile(e.layout.Root, app.AppID))
		}
		if err != nil {
			e.opts.Warn("The kept run may not show the dead letters and actors of %s: %v", app.AppID, err)
		}
	}
}

// describeApp asks a sidecar for its subscriptions with dead letters, and for its active actors.
func describeApp(ctx context.Context, c sidecarapi.Client) (testapi.KeptApp, error) {
	kept := testapi.KeptApp{Actors: make(map[string][]string)}
	m, err := c.Metadata(ctx)
	if err != nil {
		return kept, err
	}
	for _, s := range m.Subscriptions {
		if s.DeadLetterTopic != "" {
			kept.Subscriptions = append(kept.Subscriptions, testapi.KeptSubscription{PubSub: s.Pubsub, Topic: s.Topic, DeadLetterTopic: s.DeadLetterTopic})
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

// forDashboard returns the components with which the dashboard opens the data of all apps from one directory: the
// replacements, and the secret stores that have their keys. Apps with equal components share one, through its scopes.
func (r *resources) forDashboard(apps []runner.RunOptions) []resource.Resource {
	var all []resource.Resource
	for _, app := range apps {
		for _, c := range r.withSecretStores(app.AppID) {
			c = withAbsolutePath(&app, c)
			i := slices.IndexFunc(all, func(known resource.Resource) bool { return sameComponent(known.(*resource.Component), c) })
			if i < 0 {
				shared := *c
				shared.Scopes = nil
				shared.Metadata.Namespace = ""
				i = len(all)
				all = append(all, &shared)
			}
			all[i].Head().Scopes = append(all[i].Head().Scopes, app.AppID)
		}
	}
	return all
}

// withSecretStores returns the replaced components of an app, their secret stores, and the secret stores of those.
func (r *resources) withSecretStores(appID string) []*resource.Component {
	ofApp := resource.Select[*resource.Component](r.byApp[appID])
	needed := slices.DeleteFunc(slices.Clone(ofApp), func(c *resource.Component) bool { return !slices.Contains(r.replaced, c) })
	for next := 0; next < len(needed); next++ { // The list grows in the loop.
		for _, c := range ofApp {
			if c.Name() == needed[next].SecretStore("") && !slices.Contains(needed, c) {
				needed = append(needed, c)
			}
		}
	}
	return needed
}

// withAbsolutePath returns a copy of a component that finds its secretsFile without the app's directory and variables.
func withAbsolutePath(app *runner.RunOptions, c *resource.Component) *resource.Component {
	moved := *c
	moved.Spec.Metadata = slices.Clone(c.Spec.Metadata)
	for i, p := range c.Spec.Metadata {
		if !hasName(p, "secretsFile") || p.SecretKeyRef != nil {
			continue
		}
		if path, err := filepath.Abs(secretsPath(app, p)); err == nil {
			moved.Spec.Metadata[i] = setting(p.Name, path)
		}
	}
	return &moved
}

func sameComponent(a, b *resource.Component) bool {
	return a.Name() == b.Name() && a.Auth == b.Auth && reflect.DeepEqual(a.Spec, b.Spec)
}
