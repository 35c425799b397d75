package sidecars

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// idleConnections is the number of connections that an App keeps for further calls.
const idleConnections = 16

// App is a connection to a sidecar of one app, for many calls. Goroutines may share it.
type App struct {
	ID     string
	Client sidecarapi.Client
	// Close ends the connection.
	Close func()
}

// OpenApp connects to one of the sidecars. If they belong to several apps, the error says that each has its own
// possessions, a plural such as "keys".
func OpenApp(ctx context.Context, set Set, possessions string) (App, error) {
	ids := set.AppIDs()
	if len(ids) != 1 {
		return App{}, fmt.Errorf("each app has its own %s: choose one of %s with --app-id", possessions, strings.Join(ids, ", "))
	}
	client, stop, err := set.Connect(ctx)
	if err != nil {
		return App{}, err
	}
	client, release := client.KeepAlive(idleConnections)
	return App{ID: ids[0], Client: client, Close: func() {
		release()
		stop()
	}}, nil
}

// ChooseStore returns the name that --store has given. For "", it returns the only store that list finds, or else the
// one with the conventional name. noun names the kind in errors, such as "state store".
func (a App) ChooseStore(ctx context.Context, noun, name, conventional string, list func(context.Context) ([]string, error)) (string, error) {
	if why := a.Client.WhyNo(instances.DefaultComponent(name)); why != "" {
		return "", errors.New(why)
	}
	if name != "" { // the sidecar says if it lacks the store, and API lists may deny the metadata
		return name, nil
	}
	names, err := list(ctx)
	switch {
	case err != nil:
		return "", fmt.Errorf("find the %s of the app %s, which --store can name: %w", noun, a.ID, err)
	case len(names) == 0:
		if why := a.Client.WhyNo(instances.DefaultComponent(conventional)); why != "" {
			return "", errors.New(why)
		}
		return "", fmt.Errorf("the app %s has no open %s: see \"dapr components\", and the scopes of the component", a.ID, noun)
	case len(names) == 1:
		return names[0], nil
	case slices.Contains(names, conventional):
		return conventional, nil
	}
	return "", fmt.Errorf("the app %s has several %ss: choose one of %s with --store", a.ID, noun, strings.Join(names, ", "))
}
