package sidecarapi

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Pause makes the sidecar with the process id keep new work from its app, and returns when the app has
// finished its running work, or after wait. what has instances.PauseEvents, instances.PauseCalls or both.
// It does nothing if the sidecar has ended or cannot pause.
func Pause(ctx context.Context, registry string, pid int, wait time.Duration, what ...string) error {
	return callPause(ctx, registry, pid, http.MethodPut, url.Values{"stop": what, "wait": {wait.String()}})
}

// Resume ends a pause.
func Resume(ctx context.Context, registry string, pid int) error {
	ctx, cancel := context.WithTimeout(ctx, AnswerTimeout)
	defer cancel()
	return callPause(ctx, registry, pid, http.MethodDelete, nil)
}

func callPause(ctx context.Context, registry string, pid int, method string, query url.Values) error {
	running, err := instances.FindProcess(registry, pid)
	if len(running) == 0 {
		return err
	}
	p, ok := running[0].Pause()
	if !ok {
		return nil
	}
	c := Client{Network: p.Network, Address: p.Address}
	_, err = c.call(ctx, request{method: method, path: instances.PausePath + "?" + query.Encode(), header: http.Header{instances.PauseHeader: {p.Key}}, patient: true}, nil)
	return err
}
