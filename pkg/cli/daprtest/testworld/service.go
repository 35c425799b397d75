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

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// launchService starts the local service, and does not wait for it.
func (e *environment) launchService() error {
	directory := e.layout.LocalService()
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return err
	}
	if err := e.chooseBroker(); err != nil {
		return fmt.Errorf("prepare the broker: %w", err)
	}
	log, err := os.Create(localservice.Log(directory))
	if err != nil {
		return err
	}
	defer log.Close() // The service has its own handle of the file.
	program := filepath.Join(filepath.Dir(e.opts.Apps[0].Daprd), layout.ExecutableName(layout.ControlPlane))
	cmd := exec.Command(program, "local", "--folder", directory)
	cmd.Env = append(withoutOuter(e.opts.Env), e.testMode.Env())
	cmd.Stdout = log
	cmd.Stderr = log
	e.service, err = process.Start(e.supervisor, process.AppPart, cmd)
	if err != nil {
		return fmt.Errorf(`start the local service ("dapr init" installs it): %w`, err)
	}
	e.serviceCmd = cmd
	return nil
}

// chooseBroker chooses the address and the key of the broker, so that the sidecars can start before the local service
// does. It writes them into the service's description, where the service looks for those of its previous start.
func (e *environment) chooseBroker() error {
	port, err := e.reservePort()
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
	e.broker = loopback(port)
	e.brokerKey = string(seed)
	return localservice.Service{Broker: e.broker, BrokerKey: e.brokerKey}.Write(e.layout.LocalService())
}

// addServer returns the port on which awaitService will start a server. kind is "redis" or "traces".
func (e *environment) addServer(kind string) (int, error) {
	port, err := e.reservePort()
	if err != nil {
		return port, err
	}
	e.servers[port] = kind
	return port, nil
}

// awaitService waits for the local service, starts its servers, and keeps it in use until it ends.
func (e *environment) awaitService(ctx context.Context) (err error) {
	var s localservice.Service
	for s.API == "" {
		slept := backoff.Sleep(ctx, 2*time.Millisecond)
		if !slept {
			return fmt.Errorf("wait for the local service: %w", context.Cause(ctx))
		}
		s, err = localservice.Read(e.layout.LocalService())
		if err != nil {
			return err
		}
	}
	if s.Broker != e.broker {
		return fmt.Errorf("another program has taken the port of the broker, %s: try again", e.broker)
	}
	// On a busy machine, a single call may time out. It is repeated, because only --start-timeout limits the start.
	for {
		err := e.startServers(ctx, s)
		if ctx.Err() != nil {
			return fmt.Errorf("wait for the local service: %w", context.Cause(ctx))
		}
		if !isTimeout(err) {
			return err
		}
	}
}

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// startServers asks the local service to start the servers of addServer. It is safe to call it again.
func (e *environment) startServers(ctx context.Context, s localservice.Service) error {
	wait, err := s.Use(context.WithoutCancel(ctx))
	if err != nil {
		return fmt.Errorf("use the local service: %w", err)
	}
	go wait()
	for port, kind := range e.servers {
		if err := s.Call(ctx, http.MethodPut, "/"+kind+"/"+strconv.Itoa(port), nil); err != nil {
			return fmt.Errorf("start the server for %s: %w", kind, err)
		}
	}
	var status localservice.Status
	if err := s.Call(ctx, http.MethodGet, "/status", &status); err != nil {
		return fmt.Errorf("ask the local service: %w", err)
	}
	for port := range e.servers {
		if !slices.Contains(status.Redis, port) && !slices.Contains(status.Traces, port) {
			return fmt.Errorf("another program has taken the port %d: try again", port)
		}
	}
	return nil
}

// serviceExitError returns the error about a local service that has ended by itself.
func (e *environment) serviceExitError() error {
	log, _ := os.ReadFile(localservice.Log(e.layout.LocalService())) // Without the log, the error only lacks its last line.
	log = bytes.TrimSpace(log)
	lastLine := log[bytes.LastIndexByte(log, '\n')+1:]
	return fmt.Errorf("the local service, which has the broker and the stores, has ended (%s); its last line: %s", e.service.State, lastLine)
}

// stopService ends the local service. Only that of a kept environment gets the time to save its data.
func (e *environment) stopService(ctx context.Context) (err error) {
	s, _ := localservice.Read(e.layout.LocalService()) // A service that cannot be reached is only killed.
	shouldSave := e.opts.Keep && ctx.Err() == nil
	if shouldSave && s.API != "" && !e.service.Ended() {
		err = local.Stop(ctx, e.layout)
	}
	_ = e.serviceCmd.Process.Kill() // It fails if the service has ended already.
	<-e.service.Done
	return err
}
