package alerts

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/client"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/authority"
	"github.com/hyperdapr/dapr/test/eventually"
	"github.com/hyperdapr/dapr/test/rig"
	"github.com/hyperdapr/dapr/test/servers"
)

const resources = `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: events}
spec: {type: pubsub.in-memory, version: v1}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: paid}
spec: {pubsubname: events, topic: paid, deadLetterTopic: failed, routes: {default: /paid}}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: store}
spec: {type: state.in-memory, version: v1, metadata: [{name: actorStateStore, value: "true"}]}
`

// installation is the control plane with mTLS. pages are the URLs of all metrics.
type installation struct {
	t     *testing.T
	pages []string
}

// start starts a service, and does not wait for it.
func (in *installation) start(args ...string) *rig.Process {
	metrics := servers.FreePort(in.t)
	in.pages = append(in.pages, "http://127.0.0.1:"+metrics)
	args = append(args, "--metrics-port", metrics, "--metrics-listen-address=127.0.0.1", "--healthz-port=0", "--healthz-listen-address=127.0.0.1")
	return rig.Spawn(in.t, in.t.TempDir(), "controlplane", args, nil)
}

func (in *installation) startSidecar(appID string, g rig.Given) *rig.Sidecar {
	s := rig.Launch(in.t, appID, g)
	s.Connect()
	in.pages = append(in.pages, fmt.Sprint("http://127.0.0.1:", s.MetricsPort))
	return s
}

// failRenewals starts a sidecar whose certificate authority ends after the first certificate.
func (in *installation) failRenewals() {
	ctx, stop := context.WithCancel(in.t.Context())
	defer stop()
	brief, wait, err := authority.Start(ctx, in.t.TempDir(), "{workloadCertTTL: 8s, allowedClockSkew: 1m}")
	require.NoError(in.t, err)
	in.t.Cleanup(func() { _ = wait() })
	in.startSidecar("brief", rig.Given{Args: brief.Args, Env: []string{brief.Env}}).WaitMetric(`dapr_runtime_mtls_init_total{app_id="brief"} 1`)
}

// TestTheRulesNameRealMetrics provokes what the alerts are about, because many series exist only then.
func TestTheRulesNameRealMetrics(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts the control plane")
	}
	t.Parallel()
	in := &installation{t: t}
	in.failRenewals()

	folder := t.TempDir()
	sentry, wait, err := authority.Start(t.Context(), folder, "{enabled: true}")
	require.NoError(t, err)
	t.Cleanup(func() { _ = wait() })
	in.pages = append(in.pages, sentry.Metrics)
	trust := []string{"--sentry-address", sentry.Args[2], "--trust-anchors-file", filepath.Join(folder, "credentials", "ca.crt")}
	placementPort, schedulerPort := servers.FreePort(t), servers.FreePort(t)
	schedulerAddress, backups := "127.0.0.1:"+schedulerPort, t.TempDir()
	in.start(slices.Concat([]string{
		"placement", "--tls-enabled", "--listen-address=127.0.0.1", "--port", placementPort, "--id=p", "--initial-cluster=p=127.0.0.1:" + servers.FreePort(t),
	}, trust)...)
	in.start(slices.Concat([]string{
		"scheduler", "--tls-enabled", "--listen-address=127.0.0.1", "--port", schedulerPort, "--admin-port=0", "--etcd-client-port=0",
		"--id=s", "--etcd-initial-cluster=s=https://127.0.0.1:" + servers.FreePort(t),
	}, trust)...)
	backup := in.start(slices.Concat([]string{"scheduler", "backup", "--scheduler-address", schedulerAddress, "--folder", backups}, trust)...)

	app := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/paid" {
			w.WriteHeader(http.StatusInternalServerError)
		} else {
			http.NotFound(w, r)
		}
	}))
	orders := in.startSidecar("orders", rig.Given{
		AppPort: app, Resources: resources, Env: []string{sentry.Env, "DAPR_HOST_IP=127.0.0.1"},
		Config: "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: config}\nspec: {workflow: {onCodeMismatch: stall}}\n",
		Args:   slices.Concat(sentry.Args, []string{"--placement-host-address=127.0.0.1:" + placementPort, "--scheduler-host-address", schedulerAddress}),
	})
	orders.WaitFor("/v1.0/healthz")
	workflows := client.NewTaskHubGrpcClient(orders.Conn, telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, workflows.StartWorkItemListener(t.Context(), codeThatChanges(t)))
	eventually.NoError(t, patience, func() error {
		_, err := workflows.ScheduleNewWorkflow(t.Context(), "ship")
		return err
	})
	gone := rig.StartSidecar(t, "gone", rig.Given{Env: []string{sentry.Env}, Args: slices.Concat(sentry.Args, []string{"--scheduler-host-address", schedulerAddress})})
	eventually.NoError(t, patience, func() error {
		return post(gone, "/v1.0/jobs/late", `{"schedule": "@every 1s", "overwrite": true}`)
	})
	gone.Kill()

	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	rules := readRules(t)
	eventually.NoError(t, patience, func() error {
		var all strings.Builder
		for _, url := range in.pages {
			page, err := rig.Request(web, http.MethodGet, url, "")
			if err != nil {
				return err
			}
			all.WriteString(page.Body)
		}
		if !strings.Contains(all.String(), "dead_letter_count{") { // the broker drops events until the subscription runs
			_ = post(orders, "/v1.0/publish/events/paid", "1")
		}
		return missingSeries(rules, all.String())
	})
	backup.WaitLog("Made a backup")
}

// codeThatChanges has a workflow that stalls, because its replay takes another step than its history has.
func codeThatChanges(t *testing.T) *task.TaskRegistry {
	t.Helper()
	code := task.NewTaskRegistry()
	require.NoError(t, code.AddActivityN("pack", func(task.ActivityContext) (any, error) { return "done", nil }))
	require.NoError(t, code.AddWorkflowN("ship", func(ctx *task.WorkflowContext) (any, error) {
		if ctx.IsReplaying {
			return "done", ctx.CreateTimer(time.Hour).Await(nil)
		}
		return "done", ctx.CallActivity("pack").Await(nil)
	}))
	return code
}

const patience = 90 * time.Second

func post(s *rig.Sidecar, path, body string) error {
	answer, err := s.Try(http.MethodPost, path, body, "Content-Type: application/json")
	if err == nil && answer.Status != http.StatusNoContent {
		return fmt.Errorf("%s: %d %s", path, answer.Status, answer.Body)
	}
	return err
}

var (
	metricName = regexp.MustCompile(`\bdapr_\w+`)
	groupedBy  = regexp.MustCompile(`\bby \(([^)]+)\)`)
)

// missingSeries returns an error unless the pages have each metric of each rule, with the labels that the rule groups by.
func missingSeries(rules []rule, pages string) error {
	for _, r := range rules {
		metrics := metricName.FindAllString(r.Expr, -1)
		if len(metrics) == 0 {
			return fmt.Errorf("%s names none of our metrics", r.Alert)
		}
		var labels []string
		if by := groupedBy.FindStringSubmatch(r.Expr); by != nil {
			labels = strings.Split(by[1], ", ")
		}
		for _, metric := range metrics {
			_, rest, exported := strings.Cut(pages, "\n# TYPE "+metric+" ")
			if !exported {
				return fmt.Errorf("%s: no process exports %s", r.Alert, metric)
			}
			line := strings.SplitN(rest, "\n", 3)[1]
			for _, label := range labels {
				fromPrometheus := label == "namespace"
				if !fromPrometheus && !strings.Contains(line, "{"+label+"=") && !strings.Contains(line, ","+label+"=") {
					return fmt.Errorf("%s: %s has no label %s", r.Alert, line, label)
				}
			}
		}
	}
	return nil
}
