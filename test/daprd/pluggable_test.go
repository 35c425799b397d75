package daprd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// plugSocket is the environment variable that makes the test program a pluggable component. It has the path of
// the socket.
const plugSocket = "TEST_SERVE_ON"

// plug is a pluggable component that can be killed and started again. Its types end with ".memory".
type plug struct {
	*rig.Process
	directory, events string
}

// newPlug returns a component that does not run yet.
func newPlug(t *testing.T) *plug {
	t.Helper()
	directory, err := os.MkdirTemp("", "plug") //nolint:usetesting // t.TempDir is too long a path for a socket
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(directory) })
	return &plug{directory: directory, events: t.TempDir()}
}

func (p *plug) run(t *testing.T) {
	t.Helper()
	socket := filepath.Join(p.directory, "memory.sock")
	_ = os.Remove(socket) // a killed program leaves it
	cmd := exec.Command(os.Args[0])
	cmd.Env = []string{plugSocket + "=" + socket, "EVENTS=" + p.events}
	p.Process = rig.Run(t, cmd)
}

func (p *plug) env() []string { return []string{"DAPR_COMPONENTS_SOCKETS_FOLDER=" + p.directory} }

func TestPluggableComponentStartsLaterAndIsKilled(t *testing.T) {
	t.Parallel()
	p := newPlug(t)
	s := begin(t, "a", rig.Given{Resources: component("mine", "state.memory"), Env: p.env()})
	a := s.Call(http.MethodGet, "/v1.0/state/mine/k", "")
	require.Equal(t, http.StatusInternalServerError, a.Status, a.Body)
	p.run(t)
	s.WaitFor("/v1.0/healthz")
	for range 3 {
		a = s.Call(http.MethodPost, "/v1.0/state/mine", `[{"key": "k", "value": 1}]`)
		require.Equal(t, http.StatusNoContent, a.Status, a.Body)
		require.Equal(t, "1", s.Call(http.MethodGet, "/v1.0/state/mine/k", "").Body)

		p.Kill()
		eventually.True(t, func() bool {
			a = s.Call(http.MethodGet, "/v1.0/state/mine/k", "")
			require.Equal(t, http.StatusInternalServerError, a.Status, a.Body)
			return strings.Contains(a.Body, "memory.sock: start the program of the pluggable component")
		}, "the error says that the program has ended")
		p.run(t)
		eventually.True(t, func() bool {
			return s.Call(http.MethodGet, "/v1.0/state/mine/k", "").Status == http.StatusNoContent
		}, "the component comes back")
	}
}

// Events arrive at least once, however often the component's program is killed.
func TestPluggableComponentIsKilledWithEvents(t *testing.T) {
	t.Parallel()
	const events, kills = 300, 5
	var mu sync.Mutex
	seen := map[string]map[string]bool{"/topic": {}, "/in": {}}
	count := func(path string) int {
		mu.Lock()
		defer mu.Unlock()
		return len(seen[path])
	}
	port := httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Method != http.MethodPost {
			return
		}
		event := struct{ Data string }{string(body)}
		if r.URL.Path == "/topic" && json.Unmarshal(body, &event) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		seen[r.URL.Path][event.Data] = true
	})
	p := newPlug(t)
	p.run(t)
	s := start(t, "a", rig.Given{
		Resources: component("broker", "pubsub.memory") + component("in", "bindings.memory", "direction=input, output") + `---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata:
  name: topic
spec:
  pubsubname: broker
  topic: topic
  routes: {default: /topic}
`,
		Args: []string{"--app-port", port}, Env: p.env(),
	})
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for i := range events {
			for _, request := range [][2]string{
				{"/v1.0/publish/broker/topic", strconv.Itoa(i)},
				{"/v1.0/bindings/in", fmt.Sprintf(`{"operation": "create", "data": %d}`, i)},
			} {
				for t.Context().Err() == nil {
					if a, err := s.Try(http.MethodPost, request[0], request[1], "Content-Type: text/plain"); err == nil && a.Status < 300 {
						break
					}
					time.Sleep(5 * time.Millisecond) // as an app would do
				}
			}
		}
	}()
	for i := range kills {
		eventually.True(t, func() bool { return min(count("/topic"), count("/in")) > i*events/kills }, "events arrive")
		p.Kill()
		p.run(t)
	}
	rig.Next(t, sent)
	eventually.True(t, func() bool { return count("/topic") == events && count("/in") == events }, "all events arrive")
}
