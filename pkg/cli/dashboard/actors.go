package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/actors"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// maxListedActors is the number of active actors that the pages of the list reach.
const maxListedActors = 100_000

func (s *Server) addActors() {
	s.view(view{path: "actors", template: "actors", title: "Actors and jobs", icon: "actors", parts: []part{
		{name: "actors-list", every: listEvery, load: loadActors},
	}})
	s.view(view{path: "actor", template: "actor", title: "Actor", under: "actors", parts: []part{
		{name: "actor-state", every: listEvery, load: loadActorState},
		{name: "jobs-list", every: listEvery, load: loadReminders},
	}})
	s.action("actor-invoke", planActorCall)
	s.action("actor-deactivate", planDeactivate)
}

type actorList struct {
	Types []actorType
	// Type is the selected actor type, whose actors Active lists.
	Type          string
	Active        []activeActor
	Total         int
	Next, Command string
}

type actorType struct {
	Name   string
	Active int
	Hosts  []actors.Hosted
}

type activeActor struct {
	actors.Actor
	Idle time.Duration
}

func loadActors(ctx context.Context, r *request) (any, error) {
	sidecars, err := r.sidecars(ctx, r.Get("app"))
	if err != nil {
		return nil, err
	}
	all, failed := actors.List(ctx, sidecars, "", 1)
	l := actorList{Types: typesOf(all.Hosted), Type: r.Get("type")}
	if len(l.Types) == 0 {
		return nil, cmp.Or[error](failed, &notice{
			Icon: "actors", Title: "No running app hosts actors",
			Text: sidecars.Explain("An app declares its actor types in its response to /dapr/config, and needs a state store with actorStateStore.",
				instances.DefaultActorState),
			Command: r.PlainCommand("components"),
		})
	}
	l.Type = cmp.Or(l.Type, l.Types[max(slices.IndexFunc(l.Types, func(t actorType) bool { return t.Active > 0 }), 0)].Name)
	from, _ := strconv.Atoi(r.Get("page")) // else the first page
	found, err := actors.List(ctx, sidecars, l.Type, min(max(from, 0), maxListedActors-pageSize-1)+pageSize+1)
	l.Total, l.Command = found.Total, r.Command(arguments("actor list", []string{l.Type}, "--app-id", r.Get("app"))...)
	var active []actors.Actor
	active, l.Next = pageOf(r, found.Actors)
	for _, a := range active {
		l.Active = append(l.Active, activeActor{a, time.Duration(a.IdleSeconds) * time.Second})
	}
	return l, partly(err)
}

// typesOf leaves out the types that run workflows, which have their own view.
func typesOf(hosted []actors.Hosted) (types []actorType) {
	for _, h := range hosted {
		if actors.IsInternal(h.Type) {
			continue
		}
		if len(types) == 0 || types[len(types)-1].Name != h.Type {
			types = append(types, actorType{Name: h.Type})
		}
		t := &types[len(types)-1]
		t.Active, t.Hosts = t.Active+h.Active, append(t.Hosts, h)
	}
	return types
}

// actorCommand returns a subcommand of "dapr actor" for the actor that the request names.
func (r *request) actorCommand(name string, more []string, flags ...string) string {
	return r.Command(arguments("actor "+name, append([]string{r.Get("type"), r.Get("id")}, more...), append(flags, "--app-id", r.Get("app"))...)...)
}

func loadActorState(ctx context.Context, r *request) (any, error) {
	if r.Get("type") == "" || r.Get("id") == "" {
		return nil, &notice{Icon: "actors", Title: "No actor selected", Link: "actors", Label: "Choose an actor"}
	}
	sidecars, err := r.sidecars(ctx, r.Get("app"))
	if err != nil {
		return nil, err
	}
	values, err := actors.State(ctx, sidecars, r.Get("type"), r.Get("id"), nil)
	rows, next := pageOf(r, values)
	return struct {
		Values        []sidecarapi.ActorValue
		Next, Command string
	}{rows, next, r.actorCommand("state", nil)}, err
}

func planActorCall(r *request) (plan, error) {
	method := r.Get("method")
	if method == "" {
		return plan{}, errors.New("enter a method name")
	}
	return plan{
		Title: "Call " + method, Command: r.actorCommand("invoke", []string{method}, "--data", r.Get("data")),
		run: func(ctx context.Context) (outcome, error) {
			sidecars, err := r.sidecars(ctx, r.Get("app"))
			if err != nil {
				return outcome{}, err
			}
			start := time.Now()
			response, err := actors.Invoke(ctx, sidecars, r.Get("type"), r.Get("id"), method, []byte(r.Get("data")))
			return outcome{Message: fmt.Sprintf("The actor responded in %s.", duration(time.Since(start))), Output: response}, err
		},
	}, nil
}

func planDeactivate(r *request) (plan, error) {
	return plan{
		Title: "Deactivate " + r.Get("id"), Command: r.actorCommand("deactivate", nil),
		Warning: "The actor loses its unsaved in-memory data. Its state, reminders and timers are kept, and the next call activates it again.",
		run: func(ctx context.Context) (outcome, error) {
			sidecars, err := r.sidecars(ctx, r.Get("app"))
			if err != nil {
				return outcome{}, err
			}
			host, err := actors.Deactivate(ctx, sidecars, r.Get("type"), r.Get("id"))
			if host == nil {
				return outcome{Message: "The actor was not active."}, err
			}
			return outcome{Message: fmt.Sprintf("%s (%s) deactivated the actor.", host.AppID, host.Name)}, nil
		},
	}, nil
}
