// Package actors finds actors on the sidecars of this machine or of a cluster, reads their state and reminders,
// and calls and deactivates them.
package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Actor is an active actor and its host. The JSON names are a contract with the tools that read them.
type Actor struct {
	sidecarapi.ActiveActor
	sidecars.Host
}

// Listing is the response of List.
type Listing struct {
	// Actors is sorted by type and id.
	Actors []Actor
	// Total also counts the active actors that the limit has left out.
	Total int
	// Types has the hosted types that were asked for, sorted.
	Types []string
	// Hosted has each of these types once for each of its hosts, sorted by type.
	Hosted []Hosted
}

// Hosted is an actor type on one sidecar.
type Hosted struct {
	sidecars.Host
	Type   string
	Active int
}

// List returns at most limit active actors of one type, or of all if actorType is "". If some sidecars fail, it
// returns what the others have, and an error.
func List(ctx context.Context, set sidecars.Set, actorType string, limit int) (Listing, error) {
	responses, err := sidecars.AskAll(ctx, set, func(c sidecarapi.Client) (sidecarapi.Actors, error) { return c.Actors(ctx, actorType, limit) })
	l := Listing{Actors: []Actor{}, Types: typesOf(responses)}
	for i, response := range responses {
		for _, a := range response.Active {
			l.Actors = append(l.Actors, Actor{a, set[i].Host})
		}
		for _, t := range response.Types {
			l.Total += t.Count
			l.Hosted = append(l.Hosted, Hosted{set[i].Host, t.Type, t.Count})
		}
	}
	slices.SortStableFunc(l.Hosted, func(a, b Hosted) int { return cmp.Compare(a.Type, b.Type) })
	slices.SortStableFunc(l.Actors, func(a, b Actor) int { return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID)) })
	l.Actors = l.Actors[:min(limit, len(l.Actors))]
	if actorType != "" && len(l.Types) == 0 && err == nil {
		_, err = hosting(ctx, set, actorType) // it names the other types
	}
	return l, err
}

func typesOf(responses []sidecarapi.Actors) []string {
	var types []string
	for _, response := range responses {
		for _, t := range response.Types {
			types = append(types, t.Type)
		}
	}
	slices.Sort(types)
	return slices.Compact(types)
}

// IsInternal reports whether an actor type belongs to the sidecar, which runs workflows with it.
func IsInternal(actorType string) bool { return reservedactor.Is(actorType) }

func notHosted(set sidecars.Set, actorType string, types []string) error {
	if !IsInternal(actorType) {
		types = slices.DeleteFunc(types, IsInternal)
	}
	hint := "the hosted types are " + strings.Join(types, ", ")
	if near := nearest.Name(actorType, types); near != "" {
		hint = "did you mean " + near + "?"
	} else if len(types) == 0 {
		hint = set.Explain(`no actors are hosted at all, and "dapr logs" may say why`, instances.DefaultActorState)
	}
	return fmt.Errorf("no sidecar that was asked hosts the actor type %q; %s", actorType, hint)
}

// hosting returns the sidecars that host a type. The error has those that did not respond, and says so if none hosts it.
func hosting(ctx context.Context, set sidecars.Set, actorType string) (sidecars.Set, error) {
	responses, err := sidecars.AskAll(ctx, set, func(c sidecarapi.Client) (sidecarapi.Actors, error) { return c.Actors(ctx, "", 1) })
	var hosts sidecars.Set
	for i := range responses {
		if slices.Contains(typesOf(responses[i:i+1]), actorType) {
			hosts = append(hosts, set[i])
		}
	}
	if len(hosts) == 0 {
		err = errors.Join(notHosted(set, actorType, typesOf(responses)), err)
	}
	return hosts, err
}

// State reads keys of an actor, or all of them, and does not activate it. Keys without a value are left out.
func State(ctx context.Context, set sidecars.Set, actorType, id string, keys []string) ([]sidecarapi.ActorValue, error) {
	hosts, err := hosting(ctx, set, actorType)
	if len(hosts) == 0 {
		return nil, err
	}
	first := hosts[0]
	for _, other := range hosts {
		if other.AppID != first.AppID {
			return nil, fmt.Errorf("the apps %s and %s both host the actor type %q, and each has its own state; choose one with --app-id", first.AppID, other.AppID, actorType)
		}
	}
	return sidecars.Ask(ctx, first, func(c sidecarapi.Client) ([]sidecarapi.ActorValue, error) {
		return c.ActorState(ctx, actorType, id, keys)
	})
}

// Reminders returns the reminders of one actor, or of all actors of the type if id is "".
func Reminders(ctx context.Context, set sidecars.Set, actorType, id string) ([]sidecarapi.Reminder, error) {
	hosts, err := hosting(ctx, set, actorType)
	if len(hosts) == 0 {
		return nil, err
	}
	return sidecars.Ask(ctx, hosts[0], func(c sidecarapi.Client) ([]sidecarapi.Reminder, error) {
		return c.Reminders(ctx, actorType, id)
	})
}

// Invoke calls a method of an actor through a sidecar that hosts its type, and returns the response.
func Invoke(ctx context.Context, set sidecars.Set, actorType, id, method string, data []byte) ([]byte, error) {
	hosts, err := hosting(ctx, set, actorType)
	if len(hosts) == 0 {
		return nil, err
	}
	return sidecars.Ask(ctx, hosts[0], func(c sidecarapi.Client) ([]byte, error) {
		return c.InvokeActor(ctx, actorType, id, method, data)
	})
}

// Deactivate deactivates an actor after its running call. It returns the host, or nil if the actor was not active.
func Deactivate(ctx context.Context, set sidecars.Set, actorType, id string) (*sidecars.Host, error) {
	hosts, unknown := hosting(ctx, set, actorType)
	wasActive, err := sidecars.AskAll(ctx, hosts, func(c sidecarapi.Client) (bool, error) { return c.Deactivate(ctx, actorType, id) })
	if i := slices.Index(wasActive, true); i >= 0 {
		return &hosts[i].Host, nil
	}
	return nil, errors.Join(unknown, err) // it may be active on a sidecar that did not respond
}
