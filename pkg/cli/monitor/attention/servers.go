package attention

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// Servers returns the components whose servers are down, hang or have lost their tables, also while no call uses them. In
// a cluster, a check of "dapr doctor" does that, which knows when a project's server restarts.
func Servers(ctx context.Context, src source.Source, s System) (found []Item) {
	ids := responding(s.Running, func(sidecar traffic.Sidecar) bool { return sidecar.Report != nil })
	if src.InCluster() || len(ids) == 0 {
		return nil
	}
	all, err := src.Sidecars(ctx, "")
	if err != nil {
		return []Item{Unread("the servers", err, place(Diagnostics))}
	}
	all = slices.DeleteFunc(all, func(one sidecars.Sidecar) bool { return !slices.Contains(ids, one.AppID) })
	ctx = sidecarapi.Untraced(ctx)
	reports, errs := sidecars.AskEach(ctx, all, func(c sidecarapi.Client) ([]symptom.Server, error) { return c.Servers(ctx) })
	for i, servers := range reports {
		id := all[i].AppID
		if sidecarapi.IsUnanswered(errs[i]) { // After another error, the sidecar has just stopped.
			found = append(found, Unread("the servers of "+id, errs[i], place("app", "id", id)))
		}
		for _, server := range servers {
			item, isFaulty := ofServer(id, server)
			if isFaulty && !slices.ContainsFunc(found, func(other Item) bool { return other.Title == item.Title }) {
				found = append(found, item)
			}
		}
	}
	return found
}

func ofServer(app string, server symptom.Server) (_ Item, isFaulty bool) {
	item := Item{Tone: "bad", Icon: "component", Place: place("logs", "id", app), Fails: true}
	name := "The server of the component " + server.Component + " of " + app
	switch {
	case server.Down != "":
		item.Title = name + " does not respond"
		item.Text = "Start it, or repair the network or the login: " + server.Down
	case server.MissingTable != "" && server.Product == "redis":
		item.Title = name + " has lost the topic " + server.MissingTable
		item.Text = "The events that were waiting are gone. Restart the app to accept the loss."
	case server.MissingTable != "":
		item.Title = name + " has lost the table " + server.MissingTable
		item.Text = "Restore a backup, or restart the app to begin with an empty table."
	default:
		return Item{}, false
	}
	return item, true
}
