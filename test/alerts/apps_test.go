package alerts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/client"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const store = `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: store}
spec: {type: state.in-memory, version: v1, metadata: [{name: actorStateStore, value: "true"}]}
`

// ordersResources has a place for the app's port.
const ordersResources = store + `---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: events}
spec: {type: pubsub.in-memory, version: v1}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: paid}
spec: {pubsubname: events, topic: paid, deadLetterTopic: failed, routes: {default: /fail}}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: spam}
spec: {pubsubname: events, topic: spam, routes: {default: /drop}}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: clock}
spec: {type: bindings.cron, version: v1, metadata: [{name: schedule, value: "@every 1s"}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: web}
spec: {type: bindings.http, version: v1, metadata: [{name: url, value: "http://127.0.0.1:%d"}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: broken}
spec: {type: secretstores.local.file, version: v1, ignoreErrors: true, metadata: [{name: secretsFile, value: missing.json}]}
`

const billingResources = `
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies: {circuitBreakers: {quick: {trip: consecutiveFailures >= 2, timeout: 1h}}}
  targets: {apps: {orders: {circuitBreaker: quick}}}
`

const ordersConfig = `
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: config}
spec: {workflow: {onCodeMismatch: stall, activityTimeouts: [{name: hang, timeout: 100ms}]}}
`

// startApps starts orders, which uses every building block of the dashboards, billing, which fails over gRPC, and
// gone, which always has a job and a workflow timer that are due soon.
func (in *installation) startApps() {
	home, env := in.t.TempDir(), []string{in.sentry.Env}
	port := rig.ServeApp(in.t, http.HandlerFunc(serveOrders))
	orders := in.startSidecar("orders", rig.Given{
		Home: home, AppPort: port, Resources: fmt.Sprintf(ordersResources, port), Config: ordersConfig, Env: env, Args: in.joining,
	})
	billing := in.startSidecar("billing", rig.Given{
		Home: home, AppPort: in.serveBilling(), Resources: billingResources, Env: env, Args: slices.Concat(in.sentry.Args, []string{"--app-protocol=grpc"}),
	})
	gone := in.startSidecar("gone", rig.Given{Resources: store, Env: env, Args: in.joining})

	workflows := in.startWorker(orders)
	in.mustStart(workflows, "ship")
	in.mustPost(orders, "/v1.0/jobs/report", `{"schedule": "@every 1s", "overwrite": true}`)
	in.mustPost(orders, "/v1.0/actors/Cart/a/reminders/pay", `{"period": "1s"}`)
	in.mustStart(in.startWorker(gone), "poll")
	in.mustPost(gone, "/v1.0/jobs/late", `{"schedule": "@every 1s", "overwrite": true}`)
	gone.WaitMetric(`dapr_runtime_workflow_activity_execution_count{activity_name="pack"`) // a timer has fired
	in.gone = gone

	billing.WaitFor("/v1.0/healthz")
	in.sendTraffic = func() {
		for _, call := range [][2]string{
			{"/v1.0/state/store", `[{"key": "a", "value": 1}]`},
			{"/v1.0/state/store", `[{"key": "a", "value": 1, "etag": "0"}]`},
			{"/v1.0/publish/events/paid", "1"},
			{"/v1.0/publish/events/spam", "1"},
			{"/v1.0/bindings/web", `{"operation": "get"}`},
			{"/v1.0/invoke/billing/method/charge", ""},
			{"/v1.0/actors/Cart/a/timers/tick", `{"dueTime": "0s"}`},
		} {
			_ = post(orders, call[0], call[1])
		}
		ctx := in.t.Context()
		_, _ = billing.InvokeService(ctx, &runtimev1.InvokeServiceRequest{Id: "orders", Message: &commonv1.InvokeRequest{
			Method: "fail", HttpExtension: &commonv1.HTTPExtension{Verb: commonv1.HTTPExtension_POST},
		}})
		_, _ = workflows.ScheduleNewWorkflow(ctx, "refund")
	}
}

func serveOrders(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch r.URL.Path {
	case "/dapr/config":
		fmt.Fprint(w, `{"entities": ["Cart"]}`)
	case "/dapr/subscribe":
		fmt.Fprint(w, `[]`)
	case "/drop":
		fmt.Fprint(w, `{"status": "DROP"}`)
	case "/fail":
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// serveBilling returns the port of a gRPC app whose invocations fail.
func (in *installation) serveBilling() int {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(in.t, err)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(stream); strings.HasSuffix(method, "/OnInvoke") {
			return status.Error(codes.Internal, "the bank is closed")
		}
		return status.Error(codes.Unimplemented, "billing only has invocations")
	}))
	go func() { _ = server.Serve(l) }()
	in.t.Cleanup(server.Stop)
	return freeport.Port(l)
}

func (in *installation) startWorker(s *rig.Sidecar) *client.TaskHubGrpcClient {
	code := task.NewTaskRegistry()
	require.NoError(in.t, errors.Join(
		code.AddActivityN("pack", func(task.ActivityContext) (any, error) { return "done", nil }),
		code.AddActivityN("hang", func(task.ActivityContext) (any, error) {
			<-in.t.Context().Done()
			return nil, context.Canceled
		}),
		// ship stalls, because its replay takes another step than its history has.
		code.AddWorkflowN("ship", func(ctx *task.WorkflowContext) (any, error) {
			if ctx.IsReplaying {
				return "done", ctx.CreateTimer(time.Hour).Await(nil)
			}
			return "done", ctx.CallActivity("pack").Await(nil)
		}),
		// refund fails, because its activity times out.
		code.AddWorkflowN("refund", func(ctx *task.WorkflowContext) (any, error) {
			return "done", ctx.CallActivity("hang").Await(nil)
		}),
		code.AddWorkflowN("poll", func(ctx *task.WorkflowContext) (any, error) {
			var timers []task.Task
			for i := range 60 {
				timers = append(timers, ctx.CreateTimer(time.Duration(1+5*i)*time.Second))
			}
			return "done", errors.Join(timers[0].Await(nil), ctx.CallActivity("pack").Await(nil), timers[len(timers)-1].Await(nil))
		}),
	))
	s.WaitFor("/v1.0/healthz")
	workflows := client.NewTaskHubGrpcClient(s.Conn, telemetry.ForDriver(telemetry.Discard()))
	require.NoError(in.t, workflows.StartWorkItemListener(in.t.Context(), code))
	return workflows
}

func (in *installation) mustStart(workflows *client.TaskHubGrpcClient, name string) {
	eventually.NoError(in.t, patience, func() error {
		_, err := workflows.ScheduleNewWorkflow(in.t.Context(), name)
		return err
	})
}

func (in *installation) mustPost(s *rig.Sidecar, path, body string) {
	eventually.NoError(in.t, patience, func() error { return post(s, path, body) })
}

func post(s *rig.Sidecar, path, body string) error {
	response, err := s.Try(http.MethodPost, path, body, "Content-Type: application/json")
	if err == nil && response.Status != http.StatusNoContent {
		return fmt.Errorf("%s: %d %s", path, response.Status, response.Body)
	}
	return err
}
