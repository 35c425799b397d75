package testworld

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/local"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/localservice"
)

// launchService starts the local service, and does not wait for it.
func (w *world) launchService(daprd string, env []string) error {
	folder := w.layout.LocalService()
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	log, err := os.Create(localservice.Log(folder))
	if err != nil {
		return err
	}
	defer log.Close() // the service has its own copy
	cmd := exec.Command(filepath.Join(filepath.Dir(daprd), layout.ExecutableName(layout.ControlPlane)), "local", "--folder", folder)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(withoutOuter(env), w.api.Env()), log, log
	if w.server, err = process.Start(w.supervisor, process.AppPart, cmd); err != nil {
		return fmt.Errorf(`start the local service ("dapr init" installs it): %w`, err)
	}
	w.serverCmd = cmd
	return nil
}

// awaitService waits until the local service is ready, and keeps it in use until it ends.
func (w *world) awaitService(ctx context.Context) (err error) {
	for {
		if w.service, err = localservice.Read(w.layout.LocalService()); err == nil && w.service.API != "" {
			if wait, err := w.service.Use(context.WithoutCancel(ctx)); err == nil {
				go wait()
				return nil
			}
		}
		select {
		case <-time.After(2 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("wait for the local service: %w", context.Cause(ctx))
		}
	}
}

// serviceEnded returns the error about a local service that has ended by itself.
func (w *world) serviceEnded() error {
	text, _ := os.ReadFile(localservice.Log(w.layout.LocalService())) // it only explains the end
	text = bytes.TrimSpace(text)
	return fmt.Errorf("the local service, which has the broker and the stores, has ended (%s); its last line: %s", w.server.State, text[bytes.LastIndexByte(text, '\n')+1:])
}

// stopService ends the local service. Only that of a kept world gets the time to save its data.
func (w *world) stopService(ctx context.Context) (err error) {
	if w.keep && w.service.API != "" && ctx.Err() == nil && !w.server.Ended() {
		err = local.Stop(ctx, w.layout)
	}
	_ = w.serverCmd.Process.Kill() // fails if it has ended
	<-w.server.Done
	return err
}

// standIn starts a server of the local service, "redis" or "traces", on a free port.
func (w *world) standIn(ctx context.Context, kind string) (port int, err error) {
	port, err = w.reservePort(func(port int) (bool, error) {
		var answer localservice.Server
		err := w.service.Call(ctx, http.MethodPut, "/"+kind+"/"+strconv.Itoa(port), &answer)
		return answer.Started, err
	})
	if err != nil {
		return 0, fmt.Errorf("start the server for %s: %w", kind, err)
	}
	return port, nil
}
