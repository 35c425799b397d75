//go:build linux

package released

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/client"
	"github.com/dapr/durabletask-go/task"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

// delay returns the time for which new jobs and timers wait. Those of a fixture are due soon after its recording.
func delay() time.Duration {
	if *record != "" {
		return 40 * time.Second
	}
	return time.Hour
}

// The two versions of a durableApp.
const (
	// before runs while the data is written. It fails the job "retried" and events, and its activity "slow" never ends.
	before = "before"
	// after runs when the data is opened, and processes everything.
	after = "after"
)

// durableApp has jobs, an actor type, a workflow, and a subscription with a dead-letter topic. The recorded
// histories come from this workflow, so its steps must stay as they are.
type durableApp struct {
	*sidecar
	id, version string

	mu sync.Mutex
	// got has what the app was called for and the data, with a space between them.
	got []string
	// mended lets the app process events and charges in the version before.
	mended bool
}

// runDurable starts an app with its sidecar and its worker.
func (m *machine) runDurable(id, version string, flags ...string) *durableApp {
	m.t.Helper()
	a := m.runWithoutWorker(id, version, flags...)
	a.work(a.orders())
	return a
}

// runWithoutWorker starts an app with its sidecar. Its actor type has the name of the app.
func (m *machine) runWithoutWorker(id, version string, flags ...string) *durableApp {
	m.t.Helper()
	a := &durableApp{id: id, version: version}
	mux := http.NewServeMux()
	mux.HandleFunc("/dapr/config", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"entities":[%q]}`, id) })
	mux.HandleFunc("/dapr/subscribe", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `[{"pubsubname":"pubsub","topic":"orders","route":"/orders","deadLetterTopic":"failed"}]`)
	})
	mux.HandleFunc("/actors/", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/actors/{type}/{id}/method/total", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "30") })
	mux.HandleFunc("/actors/{type}/{id}/method/remind/{name}", func(_ http.ResponseWriter, r *http.Request) {
		a.note("reminder", r.PathValue("id")+"/"+r.PathValue("name"), dataOf(r))
	})
	mux.HandleFunc("/job/{name}", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		a.note("job", r.PathValue("name"), string(body))
		if version == before && r.PathValue("name") == "retried" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	mux.HandleFunc("POST /report", func(_ http.ResponseWriter, r *http.Request) { a.note("tick", r.Header.Get("scheduledTimeUTC")) })
	mux.HandleFunc("OPTIONS /report", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/orders", func(w http.ResponseWriter, r *http.Request) {
		a.note("event", dataOf(r))
		a.mu.Lock()
		defer a.mu.Unlock()
		if version == before && !a.mended {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	server := httptest.NewServer(mux)
	m.t.Cleanup(server.Close)
	a.sidecar = m.run(id, append(flags, "--app-port", server.URL[strings.LastIndexByte(server.URL, ':')+1:])...)
	return a
}

func dataOf(r *http.Request) string {
	var body struct{ Data json.RawMessage }
	_ = json.NewDecoder(r.Body).Decode(&body) // the test then misses the data
	return string(body.Data)
}

// outage is the error of the activities "invoice" and "deliver" in the version before.
const outage = "außer Betrieb"

// orders returns the workflow "order", and the activities of all workflows.
func (a *durableApp) orders() *task.TaskRegistry {
	registry := task.NewTaskRegistry()
	require.NoError(a.t, registry.AddWorkflowN("order", order))
	require.NoError(a.t, registry.AddActivityN("fast", func(task.ActivityContext) (any, error) { return a.version, nil }))
	require.NoError(a.t, registry.AddActivityN("slow", func(task.ActivityContext) (any, error) {
		if a.note("activity", "slow"); a.version == before {
			<-a.t.Context().Done()
		}
		return a.version, nil
	}))
	require.NoError(a.t, registry.AddActivityN("debit", a.debit))
	for _, name := range []string{"invoice", "deliver"} {
		require.NoError(a.t, registry.AddActivityN(name, func(task.ActivityContext) (any, error) {
			if a.version == before {
				return nil, errors.New(outage)
			}
			return a.version, nil
		}))
	}
	return registry
}

// work connects a worker, until the sidecar is stopped.
func (a *durableApp) work(registry *task.TaskRegistry) {
	disconnect := connectWorker(a.t, a.grpcPort, registry)
	stopSidecar := a.stop
	a.stop = func() {
		stopSidecar()
		disconnect()
	}
	a.t.Cleanup(a.stop)
}

// connectWorker connects a worker to a gRPC port of this machine.
func connectWorker(t *testing.T, port string, registry *task.TaskRegistry) (disconnect func()) {
	t.Helper()
	conn, err := flows.Dial("127.0.0.1:" + port)
	require.NoError(t, err)
	log := logger.NewLogger("worker of port " + port)
	log.SetOutput(io.Discard)
	ctx, cancel := context.WithCancel(t.Context())
	disconnect = func() {
		cancel()
		conn.Close()
	}
	t.Cleanup(disconnect)
	require.NoError(t, client.NewTaskHubGrpcClient(conn, log).StartWorkItemListener(ctx, registry))
	return disconnect
}

// order calls an activity, and then waits for what its input names. It returns both results.
func order(ctx *task.WorkflowContext) (any, error) {
	var kind, first, second string
	if err := ctx.GetInput(&kind); err != nil {
		return nil, err
	}
	if err := ctx.CallActivity("fast").Await(&first); err != nil {
		return nil, err
	}
	ctx.SetCustomStatus("waiting")
	var err error
	switch kind {
	case "timer":
		second, err = "timer", ctx.CreateTimer(delay()).Await(nil)
	case "event":
		err = ctx.WaitForSingleEvent("go", -1).Await(&second)
	case "activity":
		err = ctx.CallActivity("slow").Await(&second)
	case "child":
		err = ctx.CallChildWorkflow("order", task.WithChildWorkflowInstanceID("child"), task.WithChildWorkflowInput("event")).Await(&second)
	}
	return first + "," + second, err
}

func (a *durableApp) note(words ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.got = append(a.got, strings.Join(words, " "))
}

// calls returns each call that has arrived once, sorted.
func (a *durableApp) calls() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Compact(slices.Sorted(slices.Values(a.got)))
}

func (a *durableApp) await(calls ...string) {
	a.t.Helper()
	for _, call := range calls {
		eventually.True(a.t, func() bool { return slices.Contains(a.calls(), call) }, "%s gets the %s", a.id, call)
	}
}

// get decodes the response to a request that must succeed.
func (s *sidecar) get(path string, response any) {
	s.t.Helper()
	require.NoError(s.t, json.Unmarshal([]byte(s.call(http.MethodGet, path, "").body), response))
}

const instances = "/v1.0-alpha1/workflow-instances"

// awaitInstance waits until a workflow has this status, custom status and output. The route does not wake it.
func (a *durableApp) awaitInstance(id, status, output string) {
	a.t.Helper()
	var got struct{ RuntimeStatus, CustomStatus, Output string }
	defer func() {
		if a.t.Failed() {
			a.t.Logf("%s: %+v", id, got)
		}
	}()
	eventually.True(a.t, func() bool {
		_ = json.Unmarshal([]byte(a.try(http.MethodGet, instances+"/"+id, "").body), &got) // a child may not exist yet
		return got.RuntimeStatus == status && got.CustomStatus == "waiting" && got.Output == output
	}, "the workflow %s of %s is %s with the output %s", id, a.id, status, output)
}

func (a *durableApp) raise(id, data string) {
	a.t.Helper()
	a.call(http.MethodPost, "/v1.0/workflows/dapr/"+id+"/raiseEvent/go", fmt.Sprintf("%q", data))
}

// deadLetters returns the ids of the dead letters that wait for a replay, each with the app that has failed it.
func (a *durableApp) deadLetters() (all []string) {
	var page struct {
		Events []struct {
			ID     string
			Origin struct{ AppID string }
		}
	}
	a.get("/v1.0-alpha1/topics/pubsub/events?topic=orders&of=dead-letters", &page)
	for _, e := range page.Events {
		all = append(all, e.ID+" of "+e.Origin.AppID)
	}
	slices.Sort(all)
	return all
}

func (a *durableApp) replay(id string) {
	a.t.Helper()
	a.call(http.MethodPost, "/v1.0-alpha1/topics/pubsub/replay", fmt.Sprintf(`{"topic":"orders","ids":[%q]}`, id))
}
