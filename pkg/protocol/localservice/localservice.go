// Package localservice finds and calls "controlplane local", the service that runs once for
// each user of a developer's machine. The service describes itself in a file that only the
// user can read, and holds a lock while it runs.
package localservice

import (
	"context"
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

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// Service describes the service. The description stays when the service ends. The next one
// uses the same port and key of the broker, so that running sidecars connect to it again.
type Service struct {
	PID int `json:"pid"`
	// API is the host:port of the service's own API, and Secret the token for it. Both are
	// empty until the service is ready.
	API    string `json:"api"`
	Secret string `json:"secret"`
	// Broker is the host:port of the NATS server, and BrokerKey the seed of the nkey with
	// which its clients sign.
	Broker    string `json:"broker"`
	BrokerKey string `json:"brokerKey"`
	// Authority is the host:port of the certificate authority. It is empty until somebody has
	// needed it.
	Authority string `json:"authority,omitempty"`
	// Hosts lists the gRPC services that Connect can reach.
	Hosts []string `json:"hosts,omitempty"`
}

// Status is the response of the service's API to "GET /status".
type Status struct {
	Version string    `json:"version"`
	Started time.Time `json:"started"`
	// Clients is the number of connected clients, such as sidecars.
	Clients int `json:"clients"`
	// Messages is the number of messages that the broker keeps.
	Messages uint64 `json:"messages"`
	// Redis lists the ports on which it stands in for a Redis server.
	Redis []int `json:"redis"`
	// Traces lists the ports on which it collects traces.
	Traces []int `json:"traces"`
	// Hosted lists the gRPC services that it has started, such as Scheduler.
	Hosted []string `json:"hosted,omitempty"`
	// Lost lists the paths that were deleted or replaced while the service had them open. It refuses writes to them.
	Lost []string `json:"lost,omitempty"`
}

// Authority is the response to "PUT /authority", which starts the certificate authority for mTLS
// between the user's sidecars.
type Authority struct {
	Address string `json:"address"`
	// Anchors are its root certificates as PEM.
	Anchors string `json:"anchors"`
	// TokenFile has the token for requests.
	TokenFile string `json:"tokenFile"`
}

// Server is the response to "PUT /redis/PORT" and "PUT /traces/PORT", which start an embedded replacement for a
// Redis server or for a collector of traces.
type Server struct {
	// Started is false if the embedded server runs already, or if another program uses the port,
	// probably a real server.
	Started bool `json:"started"`
}

// Folder returns the directory of the service in the directory of the apps' data.
func Folder(data string) string { return filepath.Join(data, "local") }

func file(dir string) string { return filepath.Join(dir, "service.json") }

// Lock returns the path of the file that the service locks while it runs.
func Lock(dir string) string { return filepath.Join(dir, "service.lock") }

// Log returns the path of the service's log.
func Log(dir string) string { return filepath.Join(dir, "service.log") }

// ErrRunning is returned by Claim if another process holds the directory.
var ErrRunning = errors.New("the service is already running")

// Claim makes the calling process the service of the directory, until it calls release.
func Claim(dir string) (release func() error, err error) {
	if Running(dir) {
		return nil, ErrRunning
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the directory of the service: %w", err)
	}
	return filelock.Acquire(Lock(dir))
}

// Running reports whether the service runs.
func Running(dir string) bool {
	held, err := filelock.Held(Lock(dir))
	return held && err == nil
}

// Read returns the last description. It is empty if the service never ran.
func Read(dir string) (Service, error) {
	var s Service
	data, err := atomicfile.ReadFile(file(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	if err != nil {
		return Service{}, fmt.Errorf("read the description of the local service: %w", err)
	}
	return s, nil
}

// Write replaces the description. Only the service calls it, or whoever chooses the broker of a first one.
func (s Service) Write(dir string) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(file(dir), data, 0o600)
}

// Use keeps the service running until the context ends. wait returns when the context or the
// service has ended.
func (s Service) Use(ctx context.Context) (wait func(), err error) {
	response, err := s.request(ctx, http.MethodGet, "/use")
	if err != nil {
		return nil, err
	}
	return func() {
		_, _ = io.Copy(io.Discard, response)
		_ = response.Close()
	}, nil
}

// Call calls the service's API. It decodes a JSON response into result, unless that is nil.
func (s Service) Call(ctx context.Context, method, path string, result any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := s.request(ctx, method, path)
	if err != nil {
		return err
	}
	defer response.Close()
	if result == nil {
		return nil
	}
	return json.NewDecoder(io.LimitReader(response, maxResult)).Decode(result)
}

const (
	callTimeout = 10 * time.Second
	maxResponse = 1 << 20
	// maxResult is the limit for the JSON of Call, which can be a thousand traces.
	maxResult = 64 << 20
)

func (s Service) request(ctx context.Context, method, path string) (response io.ReadCloser, err error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+s.API+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+s.Secret)
	// No proxy, and no idle connection that the service would wait for at its end.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: callTimeout}}
	res, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode < http.StatusBadRequest {
		return res.Body, nil
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, maxResponse))
	return nil, errors.Join(errors.New(strings.TrimSpace(string(text))), err)
}
