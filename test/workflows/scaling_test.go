package workflows

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/keda"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// scaled is a machine whose sidecars use the scheduler of a cluster. The test is the autoscaler.
type scaled struct {
	machine   *rig.Machine
	scheduler string
	scaler    *grpc.ClientConn
	// restart kills the scheduler, and starts it again.
	restart func()
}

func newScaled(t *testing.T, wakeAfterRestore string) scaled {
	t.Helper()
	port, scalerPort := servers.FreePort(t), servers.FreePort(t)
	s := scaled{machine: rig.NewMachine(t), scheduler: "127.0.0.1:" + port}
	args := []string{
		"scheduler", "--id", "one", "--port", port, "--listen-address", "127.0.0.1", "--override-broadcast-host-port", s.scheduler,
		"--scaler-port", scalerPort, "--admin-port", "0", "--enable-metrics=false", "--healthz-port", servers.FreePort(t), "--healthz-listen-address", "127.0.0.1",
		"--etcd-initial-cluster", "one=http://127.0.0.1:" + servers.FreePort(t), "--etcd-client-port", "0", "--etcd-data-dir", t.TempDir(),
		"--max-namespace-jobs-memory", "16Ki", "--scaler-wake-after-restore", wakeAfterRestore,
	}
	var process *rig.Process
	s.restart = func() {
		if process != nil {
			process.Kill()
		}
		process = rig.Spawn(t, t.TempDir(), "controlplane", args, nil)
		process.WaitLog("This scheduler is the leader")
	}
	s.restart()
	var err error
	s.scaler, err = grpc.NewClient("127.0.0.1:"+scalerPort, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { s.scaler.Close() })
	return s
}

// start starts a replica that ends with the test t.
func (s scaled) start(t *testing.T, appID string, g rig.Given) *app {
	t.Helper()
	g.Args = append(g.Args, "--scheduler-host-address", s.scheduler)
	g.Config = configuration(`{nameResolution: {component: local, configuration: {multicast: false}}}`)
	return startApp(&rig.Machine{T: t, Home: s.machine.Home, Folder: s.machine.Folder}, appID, g)
}

// await asks the scaler, as KEDA does, until it says that an app is active or that it is not.
func (s scaled) await(t *testing.T, appID string, active bool) {
	t.Helper()
	eventually.Within(t, patience, func() bool {
		response, err := keda.NewTrigger(s.scaler, appID, nil).IsActive(t.Context())
		return err == nil && response == active
	}, "the scaler says that %s is active: %t", appID, active)
}

// inBackground makes a call, and passes on what it returns.
func inBackground(call func() string) <-chan string {
	result := make(chan string, 1)
	go func() { result <- call() }()
	return result
}

func (a *app) post(path string) func() string {
	return func() string {
		response, err := a.Try(http.MethodPost, path, "hello")
		return fmt.Sprint(response.Status, " ", response.Body, " ", err)
	}
}

// A new leader calls no app idle for some seconds, so the parts that need that response come last.
func TestScalerAndQuotas(t *testing.T) {
	t.Parallel()
	s := newScaled(t, "0")
	web, slow := s.start(t, "web", rig.Given{}), s.start(t, "slow", rig.Given{})
	release := slow.workAndSleep()
	t.Run("a full namespace refuses only what is new", func(t *testing.T) { s.fillNamespace(t, web) })
	t.Run("workflows wake other apps", func(t *testing.T) { s.wakeByWorkflows(t, web) })

	s.await(t, "unknown", false)
	active, err := keda.NewTrigger(s.scaler, "slow", nil).IsActive(t.Context())
	require.NoError(t, err)
	require.True(t, active, "an activity has run since the leader's election")
	release()
	t.Run("calls wake the apps that opt in", func(t *testing.T) { s.wakeByCalls(t, web) })
	s.await(t, "slow", false)
}

func TestNewDataWakesAnAppUntilItHasRecovered(t *testing.T) {
	tier.Second(t, "a new leader calls no app idle for 9 seconds")
	t.Parallel()
	s := newScaled(t, "1h")
	s.await(t, "shop", true)
	s.start(t, "shop", rig.Given{}).work(napper())
	s.await(t, "shop", false)
	s.await(t, "asleep", true)
}

// workAndSleep starts a workflow whose activity runs until release is called, and which then sleeps for a week.
func (a *app) workAndSleep() (release func()) {
	a.T.Helper()
	ctx, release := context.WithCancel(a.T.Context())
	a.work(code{
		activities: map[string]task.Activity{"work": func(task.ActivityContext) (any, error) { <-ctx.Done(); return "done", nil }},
		workflows: map[string]task.Workflow{"slow": func(w *task.WorkflowContext) (any, error) {
			return "done", errors.Join(w.CallActivity("work").Await(nil), w.CreateTimer(7*24*time.Hour).Await(nil))
		}},
	})
	a.run("slow")
	return release
}

func (s scaled) fillNamespace(t *testing.T, other *app) {
	t.Helper()
	a := s.start(t, "mailer", rig.Given{Env: []string{"NAMESPACE=marketing"}})
	var scheduledRuns atomic.Int32
	a.work(code{workflows: map[string]task.Workflow{
		"often": func(*task.WorkflowContext) (any, error) { return scheduledRuns.Add(1), nil },
		"child": func(ctx *task.WorkflowContext) (any, error) {
			return "done", ctx.CreateTimer(time.Millisecond).Await(nil)
		},
		"parent": func(ctx *task.WorkflowContext) (out any, err error) {
			if err = ctx.WaitForSingleEvent("go", -1).Await(nil); err == nil {
				err = ctx.CallChildWorkflow("child").Await(&out)
			}
			return out, err
		},
		"empty": func(*task.WorkflowContext) (any, error) { return "done", nil },
	}})
	running := a.run("parent")
	createJob := func(a *app, n int) rig.Answer {
		return a.Call(http.MethodPost, fmt.Sprint("/v1.0-alpha1/jobs/", n), `{"dueTime": "24h", "data": "`+strings.Repeat("x", 300)+`"}`)
	}
	start := func() rig.Answer { return a.Call(http.MethodPost, "/v1.0/workflows/dapr/empty/start", "") }
	a.Call(http.MethodPost, "/v1.0/jobs/often", `{"schedule": "@every 100ms", "data": {"dapr.io/startWorkflow": {"name": "often"}}}`).Is(t, http.StatusNoContent, "")
	// The reminders of workflows come and go, so the namespace is filled until a start is refused too.
	jobs := 0
	var refusedJob, refusedStart rig.Answer
	a.Await("a start is refused", func() bool {
		for refusedJob = createJob(a, jobs); refusedJob.Status == http.StatusNoContent; refusedJob = createJob(a, jobs) {
			jobs++
			require.Less(t, jobs, 100, "the namespace has no quota")
		}
		refusedStart = start()
		return refusedStart.Status != http.StatusAccepted
	})
	refusedJob.IsError(t, http.StatusTooManyRequests, "DAPR_SCHEDULER_SCHEDULE_JOB", "--max-namespace-jobs-memory")
	refusedStart.IsError(t, http.StatusTooManyRequests, "ERR_START_WORKFLOW", `no new workflow instance can start: the namespace "marketing"`)
	a.Await("a start by gRPC is refused", func() bool {
		createJob(a, jobs)
		jobs++
		_, err := a.hub.StartInstance(a.ctx(), &protos.CreateInstanceRequest{Name: "empty"})
		return status.Code(err) == codes.ResourceExhausted
	})
	createJob(other, 0).Is(t, http.StatusNoContent, "")

	require.NoError(t, a.client.RaiseEvent(a.ctx(), running, "go"))
	require.Equal(t, `COMPLETED "done"`, a.result(running))
	before := scheduledRuns.Load()
	a.Await("a stored job starts its workflows", func() bool { return scheduledRuns.Load() > before+2 })
	a.Call(http.MethodDelete, "/v1.0/jobs/often", "").Is(t, http.StatusNoContent, "")

	for i := range jobs {
		a.Call(http.MethodDelete, fmt.Sprint("/v1.0-alpha1/jobs/", i), "").Is(t, http.StatusNoContent, "")
	}
	a.Await("a start is accepted", func() bool { return start().Status == http.StatusAccepted })
}

func (s scaled) wakeByWorkflows(t *testing.T, web *app) {
	t.Helper()
	web.work(code{workflows: map[string]task.Workflow{"steps": func(ctx *task.WorkflowContext) (out any, err error) {
		if err = ctx.CallActivity("greet", task.WithActivityAppID("for-activity")).Await(nil); err == nil {
			err = ctx.CallChildWorkflow("greet", task.WithChildWorkflowAppID("for-child")).Await(&out)
		}
		return out, err
	}}})
	id := web.run("steps")
	started := inBackground(web.post("/v1.0/workflows/dapr/greet/start?appID=for-start"))
	for _, appID := range []string{"for-start", "for-activity", "for-child"} {
		s.await(t, appID, true)
		s.start(t, appID, rig.Given{}).work(code{
			activities: map[string]task.Activity{"greet": func(task.ActivityContext) (any, error) { return "hello", nil }},
			workflows:  map[string]task.Workflow{"greet": func(*task.WorkflowContext) (any, error) { return "hello", nil }},
		})
	}
	require.Equal(t, `COMPLETED "hello"`, web.result(id))
	require.Contains(t, rig.Next(t, started), "202 ")
}

func (s scaled) wakeByCalls(t *testing.T, web *app) {
	t.Helper()
	var calls atomic.Int32
	echo := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/dapr/config":
			io.WriteString(w, `{"entities": ["Cart"]}`)
		case strings.HasSuffix(r.URL.Path, "/echo"):
			calls.Add(1)
			io.Copy(w, r.Body)
		case r.Method != http.MethodDelete:
			http.NotFound(w, r)
		}
	}))
	server := grpc.NewServer()
	healthv1.RegisterHealthServer(server, health.NewServer())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go server.Serve(listener)
	defer server.Stop()
	proxied := func() string {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "ledger")
		response, err := healthv1.NewHealthClient(web.Conn).Check(ctx, new(healthv1.HealthCheckRequest))
		return fmt.Sprint(response.GetStatus(), " ", err)
	}
	bank := rig.Given{AppPort: echo, Args: []string{"--wake-on-call"}}
	ledger := rig.Given{AppPort: listener.Addr().(*net.TCPAddr).Port, Args: []string{"--wake-on-call", "--app-protocol", "grpc"}}
	replicas := map[string]*app{"bank": s.start(t, "bank", bank), "ledger": s.start(t, "ledger", ledger)}
	replicas["bank"].WaitLog("hosting the actor types")

	for _, tt := range []struct {
		appID string
		given rig.Given
		call  func() string
		want  string
	}{
		{"bank", bank, web.post("/v1.0/invoke/bank/method/echo"), "200 hello <nil>"},
		{"ledger", ledger, proxied, "SERVING <nil>"},
		{"bank", bank, web.post("/v1.0/actors/Cart/1/method/echo"), "200 hello <nil>"},
	} {
		s.await(t, tt.appID, false)
		replicas[tt.appID].Stop()
		held := inBackground(tt.call)
		s.await(t, tt.appID, true)
		replicas[tt.appID] = s.start(t, tt.appID, tt.given)
		require.Equal(t, tt.want, rig.Next(t, held))
	}
	require.EqualValues(t, 2, calls.Load(), "a held call is sent once")

	response := web.post("/v1.0/invoke/plain/method/echo")()
	require.Contains(t, response, "ERR_DIRECT_INVOKE")
	require.NotContains(t, response, "asleep", "the app has not opted in")
}
