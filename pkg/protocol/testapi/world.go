// Package testapi joins "dapr test" and the processes of its world: the sidecars and the local service.
//
// The command creates a World, which is a directory, and names it in the variable Env. A process that finds this variable
// has a Mode: a clock that can jump, and a server of its own for the internal routes, which need the world's secret.
// Every other process has a nil *Mode and no such server.
package testapi

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// Env is the variable that puts a sidecar or the local service into test mode. Its value is the directory of a World.
const Env = "DAPR_TEST_WORLD"

// TopicPrefixSetting is a setting of a pub/sub component that "dapr test" has written. The sidecar puts its value
// before each topic, because these components share one broker.
const TopicPrefixSetting = "daprTestTopicPrefix"

// DisposableSetting marks a binary, search or vector store that "dapr test" has written. A reset empties it, and leaves the
// stores that --real keeps alone.
const DisposableSetting = "daprTestDisposable"

// The names in the directory of a World.
const (
	secretFile = "secret"
	// offsetFile has a line for each jump, with the offset in nanoseconds and the real time.
	offsetFile = "offset"
	// processDir has NAME.json for each process, which holds NAME.lock while it runs.
	processDir = "processes"
	// startLock is held while the sidecars must wait for the local service.
	startLock = "start.lock"
)

// maxBody limits a request and a response of an internal route, in bytes.
const maxBody = 256 << 20

// World is the directory through which the processes of a test run are found. It is safe for concurrent use.
type World struct {
	dir, secret string
	client      http.Client
}

// Create makes a World in a directory that has none. Only the user can read it.
func Create(dir string) (*World, error) {
	err := os.MkdirAll(filepath.Join(dir, processDir), 0o700)
	if err == nil {
		err = errors.Join(
			os.WriteFile(filepath.Join(dir, secretFile), []byte(rand.Text()), 0o600),
			os.WriteFile(filepath.Join(dir, offsetFile), nil, 0o600),
		)
	}
	if err != nil {
		return nil, fmt.Errorf("create the directory of the test run: %w", err)
	}
	return open(dir)
}

func open(dir string) (*World, error) {
	secret, err := os.ReadFile(filepath.Join(dir, secretFile))
	if err == nil && len(secret) == 0 {
		err = errors.New("its secret is empty")
	}
	if err != nil {
		return nil, fmt.Errorf(`%s does not name the directory of a running "dapr test"; unset it: %w`, Env, err)
	}
	// Concurrent calls each ask for a fault. With a connection for each of them, the ports would run out.
	transport := &http.Transport{MaxIdleConnsPerHost: 1000}
	return &World{dir: dir, secret: string(secret), client: http.Client{Transport: transport}}, nil
}

// Env returns NAME=VALUE for the environment of the world's sidecars and of its local service.
func (w *World) Env() string { return Env + "=" + w.dir }

// HoldSidecars makes sidecars wait in Mode.Serve, before they open a component, until release is called.
func (w *World) HoldSidecars() (release func() error, err error) {
	return filelock.Acquire(filepath.Join(w.dir, startLock))
}

// awaitRelease waits while somebody holds the sidecars.
func (w *World) awaitRelease() error {
	release, err := w.HoldSidecars()
	if err != nil {
		return err
	}
	return release()
}

// Close closes the idle connections. The directory stays.
func (w *World) Close() { w.client.CloseIdleConnections() }

// Process is a process in test mode.
type Process struct {
	// AppID is empty for the local service.
	AppID string `json:"appId"`
	// Address is the host:port of the internal routes. It differs after a restart.
	Address string `json:"address"`
}

// String names the process in messages.
func (p Process) String() string {
	if p.AppID == "" {
		return "the local service"
	}
	return "app " + p.AppID
}

// Processes returns the processes that run, in no order.
func (w *World) Processes() ([]Process, error) {
	dir := filepath.Join(w.dir, processDir)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list the processes of the test run: %w", err)
	}
	var all []Process
	for _, e := range entries {
		name, isLock := strings.CutSuffix(filepath.Join(dir, e.Name()), ".lock")
		if !isLock {
			continue
		}
		var p Process
		running, err := filelock.Held(name + ".lock")
		if running && err == nil {
			var data []byte
			if data, err = os.ReadFile(name + ".json"); err == nil {
				err = json.Unmarshal(data, &p)
			}
		}
		switch {
		case errors.Is(err, fs.ErrNotExist): // it has just ended
		case err != nil:
			return nil, fmt.Errorf("list the processes of the test run: %w", err)
		case running:
			all = append(all, p)
		}
	}
	return all, nil
}

// register lists a process until leave is called, or the process ends.
func (w *World) register(p Process) (leave func() error, err error) {
	name := filepath.Join(w.dir, processDir, rand.Text())
	data, err := json.Marshal(p)
	if err == nil {
		err = os.WriteFile(name+".json", data, 0o600)
	}
	if err != nil {
		return nil, err
	}
	return filelock.Acquire(name + ".lock")
}

// Refusal is the error that the function of an internal route has returned.
type Refusal string

// Error implements error.
func (r Refusal) Error() string { return string(r) }

// Call sends in as JSON to an internal route of a process, and decodes the response into out, unless that is nil. The
// error is a Refusal if the process has responded with one.
func (w *World) Call(ctx context.Context, p Process, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.Address+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+w.secret)
	res, err := w.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	switch body, err = io.ReadAll(io.LimitReader(res.Body, maxBody)); {
	case err != nil:
		return err
	case res.StatusCode != http.StatusOK:
		return Refusal(bytes.TrimSpace(body))
	case out == nil:
		return nil
	}
	return json.Unmarshal(body, out)
}

// RecordOffset notes the offset of the clock for the processes that start later.
func (w *World) RecordOffset(offset time.Duration) error {
	file, err := os.OpenFile(filepath.Join(w.dir, offsetFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, int64(offset), time.Now().UTC().Format(time.RFC3339Nano))
	return errors.Join(err, file.Close())
}
