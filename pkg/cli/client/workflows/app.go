// Package workflows lists, explains, starts and changes the workflow instances of an app, through one of its
// sidecars on this machine or in a cluster.
package workflows

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// App is a connection to a sidecar of one app. Goroutines may share it.
type App struct {
	ID, Namespace string

	client sidecarapi.Client
	close  func()
}

// Open connects to one of the sidecars of a namespace. They must all belong to the same app. Call Close afterwards.
func Open(ctx context.Context, set sidecars.Set, namespace string) (*App, error) {
	ids := set.AppIDs()
	if len(ids) != 1 {
		return nil, fmt.Errorf("each app has its own workflows: choose one of %s with --app-id", strings.Join(ids, ", "))
	}
	client, stop, err := set.Connect(ctx)
	if err != nil {
		return nil, err
	}
	client, release := client.KeepAlive(retriesAtOnce)
	return &App{ID: ids[0], Namespace: namespace, client: client, close: func() {
		release()
		stop()
	}}, nil
}

// Close ends the connection.
func (a *App) Close() { a.close() }

// HasWorker reports whether the sidecar says that a worker is connected to it.
func (a *App) HasWorker(ctx context.Context) bool {
	m, err := a.client.Metadata(ctx)
	return err == nil && m.Workflows.ConnectedWorkers > 0
}

// Start starts a workflow, and returns the id of the instance.
func (a *App) Start(ctx context.Context, req workflowapi.StartRequest) (string, error) {
	if !utf8.ValidString(req.ID + " " + req.Name) { // JSON would replace those bytes
		return "", errors.New("the id and the name of a workflow must be UTF-8")
	}
	var started workflowapi.Started
	err := a.client.Workflows(ctx, http.MethodPost, workflowapi.Path, req, &started)
	return started.ID, err
}

// call calls the route for a part of an instance.
func (a *App) call(ctx context.Context, method, id, part string, request, response any) error {
	if id == "." || id == ".." { // the path would be that of another route, or of another instance
		return fmt.Errorf("no workflow instance can have the id %q", id)
	}
	err := a.client.Workflows(ctx, method, workflowapi.InstancePath(id, part), request, response)
	if sidecarapi.ErrorCode(err) == workflowapi.CodeNotFound {
		return fmt.Errorf("%w, in the app %s", err, a.ID)
	}
	return err
}

// Get returns an instance with its input and output.
func (a *App) Get(ctx context.Context, id string) (i workflowapi.Instance, err error) {
	err = a.call(ctx, http.MethodGet, id, "", nil, &i)
	return i, err
}

// Waits returns what an instance waits for, with its input and output if they can be read. It leaves out the timers
// that seem to have lost their race, so only show the result.
func (a *App) Waits(ctx context.Context, id string) (e workflowapi.Explanation, err error) {
	err = a.call(ctx, http.MethodGet, id, workflowapi.ExplainPart+"?awaited=true", nil, &e)
	if err != nil {
		return e, err
	}
	if i, err := a.Get(ctx, id); err == nil && i.Status == e.Status {
		e.Input, e.Output = i.Input, i.Output
	}
	return e, nil
}

// SplitRemedy cuts the words "dapr workflow " out of each command in the remedy of a wait, so that the caller can put
// them back with the flags that choose the app. A command after the first follows a colon.
func SplitRemedy(remedy string) []string {
	const command = "dapr workflow "
	text, rest, found := strings.Cut(remedy, command)
	if !found {
		return []string{remedy}
	}
	parts := strings.SplitAfter(rest, ": "+command)
	for i := range len(parts) - 1 {
		parts[i] = strings.TrimSuffix(parts[i], command)
	}
	return append([]string{text}, parts...)
}
