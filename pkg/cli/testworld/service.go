package testworld

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nkeys"

	"github.com/hyperdapr/dapr/pkg/backoff"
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
	if err := w.chooseBroker(); err != nil {
		return fmt.Errorf("prepare the broker: %w", err)
	}
	log, err := os.Create(localservice.Log(folder))
	if err != nil {
		return err
	}
	defer log.Close() // the service has its own copy
	cmd := exec.Command(filepath.Join(filepath.Dir(daprd), layout.ExecutableName(layout.ControlPlane)), "local", "--folder", folder)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(withoutOuter(env), w.api.Env()), log, log
	if w.service, err = process.Start(w.supervisor, process.AppPart, cmd); err != nil {
		return fmt.Errorf(`start the local service ("dapr init" installs it): %w`, err)
	}
	w.serviceCmd = cmd
	return nil
}

// chooseBroker lets the sidecars start before the service does: it keeps the broker that its description has.
func (w *world) chooseBroker() error {
	port, err := w.reservePort()
	if err != nil {
		return err
	}
	key, err := nkeys.CreateUser()
	if err != nil {
		return err
	}
	seed, err := key.Seed()
	if err != nil {
		return err
	}
	w.broker, w.brokerKey = loopback(port), string(seed)
	return localservice.Service{Broker: w.broker, BrokerKey: w.brokerKey}.Write(w.layout.LocalService())
}

// addServer returns the port on which openService will start a server, "redis" or "traces".
func (w *world) addServer(kind string) (port int, err error) {
	if port, err = w.reservePort(); err == nil {
		w.servers[port] = kind
	}
	return port, err
}

// openService waits for the local service, starts its servers, and keeps it in use until it ends.
func (w *world) openService(ctx context.Context) (err error) {
	var s localservice.Service
	for s.API == "" {
		if !backoff.Sleep(ctx, 2*time.Millisecond) {
			return fmt.Errorf("wait for the local service: %w", context.Cause(ctx))
		}
		if s, err = localservice.Read(w.layout.LocalService()); err != nil {
			return err
		}
	}
	if s.Broker != w.broker {
		return fmt.Errorf("another program has taken the port of the broker, %s: try again", w.broker)
	}
	for {
		// On a busy machine, one call may take too long. Only the time-out of the start counts.
		err := w.startServers(ctx, s)
		if ctx.Err() != nil {
			return fmt.Errorf("wait for the local service: %w", context.Cause(ctx))
		}
		if late, ok := errors.AsType[net.Error](err); !ok || !late.Timeout() {
			return err
		}
	}
}

// startServers can be repeated.
func (w *world) startServers(ctx context.Context, s localservice.Service) error {
	wait, err := s.Use(context.WithoutCancel(ctx))
	if err != nil {
		return fmt.Errorf("use the local service: %w", err)
	}
	go wait()
	for port, kind := range w.servers {
		if err := s.Call(ctx, http.MethodPut, "/"+kind+"/"+strconv.Itoa(port), nil); err != nil {
			return fmt.Errorf("start the server for %s: %w", kind, err)
		}
	}
	var status localservice.Status
	if err := s.Call(ctx, http.MethodGet, "/status", &status); err != nil {
		return fmt.Errorf("ask the local service: %w", err)
	}
	for port := range w.servers {
		if !slices.Contains(status.Redis, port) && !slices.Contains(status.Traces, port) {
			return fmt.Errorf("another program has taken the port %d: try again", port)
		}
	}
	return nil
}

// serviceEnded returns the error about a local service that has ended by itself.
func (w *world) serviceEnded() error {
	text, _ := os.ReadFile(localservice.Log(w.layout.LocalService())) // it only explains the end
	text = bytes.TrimSpace(text)
	return fmt.Errorf("the local service, which has the broker and the stores, has ended (%s); its last line: %s", w.service.State, text[bytes.LastIndexByte(text, '\n')+1:])
}

// stopService ends the local service. Only that of a kept world gets the time to save its data.
func (w *world) stopService(ctx context.Context) (err error) {
	if s, _ := localservice.Read(w.layout.LocalService()); w.keep && s.API != "" && ctx.Err() == nil && !w.service.Ended() {
		err = local.Stop(ctx, w.layout)
	}
	_ = w.serviceCmd.Process.Kill() // fails if it has ended
	<-w.service.Done
	return err
}
