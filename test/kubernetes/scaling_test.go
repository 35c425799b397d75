//go:build kubernetes

package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/flows"
	"github.com/hyperdapr/dapr/test/helpers/keda"
)

// These are the settings of the ScaledObject that the test plays.
const (
	maxReplicas = 3
	cooldown    = 2 * time.Second
	// wakeBefore exceeds the period of a sidecar's recovery reminder, so an idle app has none.
	wakeBefore = "4s"
)

// sleeper is an app of testdata/sleeper.yaml, with its autoscaler.
type sleeper struct {
	cluster
	name    string
	trigger keda.Trigger
	// caller is the URL of a sidecar of the app counters.
	caller string
}

// scaleToZero has an app for each kind of work, so that they wait at the same time, and fail independently.
func scaleToZero(t *testing.T, c cluster) {
	conn, err := grpc.NewClient(c.forward(t, controlPlane, "service/dapr-scheduler-scaler", "50008"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	caller := "http://" + c.forward(t, "default", "deployment/counters", "3500")
	manifest, err := os.ReadFile("testdata/sleeper.yaml")
	require.NoError(t, err)

	run := func(name string, story func(sleeper, *testing.T)) {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "app.yaml")
			require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(string(manifest), "NAME", name)), 0o600))
			c.kubectl(t, "apply", "-f", file)
			defer c.kubectl(t, "delete", "-f", file)
			s := sleeper{c, name, keda.NewTrigger(conn, name, map[string]string{"targetWork": "4", "wakeBefore": wakeBefore}), caller}
			defer s.explainFailure(t)
			story(s, t)
		})
	}
	var all sync.WaitGroup
	for name, story := range map[string]func(sleeper, *testing.T){
		"burst": sleeper.burst, "timer": sleeper.timer, "job": sleeper.job, "call": sleeper.call, "actor": sleeper.actor,
	} {
		all.Go(func() { run(name, story) })
	}
	all.Wait()
	// This story runs doctor, which would report the pods of the others while they start.
	run("week", sleeper.week)
}

// burst sends activities to an app that has never run. Each of three replicas must run some.
func (s sleeper) burst(t *testing.T) {
	client, plan := flows.Client{HTTP: httpClient, Sidecars: []string{s.caller}}, flows.Plan{{FanOut: 60, Work: time.Second, App: s.name}}
	require.False(t, s.active(t))
	ids, err := client.Start(limited(t), "burst", plan)
	require.NoError(t, err)
	require.Equal(t, maxReplicas, s.autoscale(t))
	require.Equal(t, "COMPLETED", statusOf(t, s.caller, ids), "the app was reported as idle")
	require.NoError(t, client.Finish(limited(t), ids, plan))
	s.awaitReady(t)
	pages := s.metrics(t, s.name)
	require.Len(t, pages, maxReplicas)
	for _, page := range pages {
		assert.Regexp(t, `activity_execution_count\{.*\} [1-9]`, page, "a replica has run no activity")
	}
	s.sleep(t)
}

// timer wakes for a workflow that the first replica leaves unfinished.
func (s sleeper) timer(t *testing.T) {
	plan := flows.Plan{{Timer: 8 * time.Second}, {Chain: 1}}
	first := s.runOnce(t)
	ids := startTimer(t, first, plan)
	s.retire(t, first)
	s.sleep(t)

	require.Equal(t, 1, s.autoscale(t))
	sidecar := s.sidecar(t)
	require.Equal(t, "COMPLETED", statusOf(t, sidecar, ids), "the app was reported as idle")
	require.NoError(t, flows.Client{HTTP: httpClient, Sidecars: []string{sidecar}}.Finish(limited(t), ids, plan))
	s.sleep(t)
}

// week sleeps although a workflow waits for a week. It cannot share the app of timer, whose first replica may stop
// with unfinished work, which wakes that app again 2 minutes later.
func (s sleeper) week(t *testing.T) {
	startTimer(t, s.runOnce(t), flows.Plan{{Timer: 7 * 24 * time.Hour}})
	eventually.True(t, func() bool { return !s.active(t) }, "%s is idle", s.name)
	s.sleep(t)

	assert.Regexp(t, `week +3000 .* Asleep +next job in 6d`, s.dapr(t, "list", "-k"))
	assert.Regexp(t, `demand +info .*default/week \(demand: next job in 6d\)`, s.dapr(t, "doctor", "-k", "-o", "table"))
	assert.Contains(t, s.daprFails(t, "workflow", "list", "-k", "-a", s.name), "the app week is asleep")
	s.openDashboard(t).shows("app?id=week&_wait=1", "week is asleep", "next job in 6d")
	require.False(t, s.active(t))
}

// startTimer starts a plan that begins with a timer, and returns when the workflow has that timer.
func startTimer(t *testing.T, sidecar string, plan flows.Plan) []string {
	ids, err := flows.Client{HTTP: httpClient, Sidecars: []string{sidecar}}.Start(limited(t), "timer", plan)
	require.NoError(t, err)
	eventually.True(t, func() bool { return statusOf(t, sidecar, ids) != "PENDING" }, "the workflow has its timer")
	return ids
}

func (s sleeper) job(t *testing.T) {
	first := s.runOnce(t)
	s.retire(t, first)
	_, err := request(t.Context(), first+"/v1.0/jobs/invoice", "", `{"dueTime":"3s","failurePolicy":{"constant":{"interval":"1s"}}}`)
	require.NoError(t, err)
	s.sleep(t)

	require.Equal(t, 1, s.autoscale(t))
	s.tookOnly(t, "/job/invoice")
	s.sleep(t)
}

// call must not count as a failure, or the dashboard and alerts would take each wake-up for an outage.
func (s sleeper) call(t *testing.T) {
	s.called(t, "invoke/call/method/work", "/work")
	responses := regexp.MustCompile(`invocation_res_recv_total\{.*src_app_id="call".*`)
	counted := responses.FindAllString(strings.Join(s.metrics(t, "counters"), ""), -1)
	require.Len(t, counted, 1)
	require.Contains(t, counted[0], `status="200"`)
}

func (s sleeper) actor(t *testing.T) {
	s.called(t, "actors/actor/1/method/work", "/actors/actor/1/method/work")
}

// called sends one call to the sleeping app, which must get it once, at a path.
func (s sleeper) called(t *testing.T, route, path string) {
	s.runOnce(t)
	s.sleep(t)
	// The question also shows that an autoscaler watches the app, without which no call is held.
	eventually.True(t, func() bool { return !s.active(t) }, "%s is idle", s.name)
	response := make(chan error, 1)
	go func() {
		_, err := request(t.Context(), s.caller+"/v1.0/"+route, "", "{}")
		response <- err
	}()
	defer func() { assert.NoError(t, <-response) }()
	require.Equal(t, 1, s.autoscale(t))
	s.tookOnly(t, path)
	s.sleep(t)
}

// runOnce starts a replica without the autoscaler, and returns the URL of its sidecar.
func (s sleeper) runOnce(t *testing.T) string {
	s.scale(t, 1)
	return s.sidecar(t)
}

// retire keeps the running replica from doing more work, however slowly it ends.
func (s sleeper) retire(t *testing.T, sidecar string) {
	_, err := request(t.Context(), sidecar+"/v1.0/invoke/"+s.name+"/method/retire", "", "{}")
	require.NoError(t, err)
}

// tookOnly checks that the replica has got one request, for the path.
func (s sleeper) tookOnly(t *testing.T, path string) {
	s.awaitReady(t)
	require.Equal(t, "took "+path, s.kubectl(t, "logs", "deployment/"+s.name, "-c", "probe"))
}

// autoscale does what KEDA does, from zero until it would scale to zero again. It returns the most replicas.
func (s sleeper) autoscale(t *testing.T) (replicas int) {
	begin := time.Now()
	require.NoError(t, s.trigger.AwaitActive(limited(t)))
	woken, lastActive := time.Now(), time.Now()
	eventually.NoError(t, 2*time.Minute, func() error {
		wanted, err := s.trigger.Replicas(t.Context())
		if err != nil {
			return err
		}
		if wanted = min(max(wanted, 1), maxReplicas); wanted > replicas {
			replicas = wanted
			s.scale(t, replicas)
		}
		if s.active(t) {
			lastActive = time.Now()
		} else if time.Since(lastActive) > cooldown {
			return nil
		}
		return fmt.Errorf("%s has work for %d replicas", s.name, wanted)
	})
	t.Logf("the signal came after %s, and the work took %s", woken.Sub(begin), lastActive.Sub(woken))
	return replicas
}

// active waits for a response, because a new leader of the schedulers calls no app idle at first.
func (s sleeper) active(t *testing.T) (active bool) {
	eventually.NoError(t, time.Minute, func() (err error) {
		active, err = s.trigger.IsActive(limited(t))
		return err
	})
	return active
}

func (s sleeper) scale(t *testing.T, replicas int) {
	s.kubectl(t, "scale", "deployment/"+s.name, "--replicas="+strconv.Itoa(replicas))
}

func (s sleeper) sleep(t *testing.T) {
	s.scale(t, 0)
	s.kubectl(t, "wait", "--for=delete", "pods", "-l", "app="+s.name, "--timeout=90s")
}

// awaitReady waits for the status of the pods, which can have worked before the kubelet reports them.
func (s sleeper) awaitReady(t *testing.T) {
	s.kubectl(t, "rollout", "status", "deployment/"+s.name, "--timeout=90s")
}

func (s sleeper) sidecar(t *testing.T) string {
	s.awaitReady(t)
	return "http://" + s.forward(t, "default", "deployment/"+s.name, "3500")
}

// metrics returns the page of each sidecar of an app.
func (s sleeper) metrics(t *testing.T, app string) (pages []string) {
	for _, p := range s.pods(t, "app="+app) {
		page, err := s.get(t, "http://"+p.Status.PodIP+":9090/metrics")
		require.NoError(t, err)
		pages = append(pages, page)
	}
	return pages
}

func (s sleeper) explainFailure(t *testing.T) {
	if t.Failed() {
		logs, _ := s.tryKubectl(t, "logs", "-l", "app="+s.name, "--all-containers", "--tail=30", "--prefix")
		apps, _ := s.run(t, s.cli, "list", "-k")
		t.Logf("%s\n%s", logs, apps)
	}
}

// statusOf returns the status of the instance that flows.Client.Start has started.
func statusOf(t *testing.T, sidecar string, ids []string) string {
	response, err := request(t.Context(), sidecar+workflowapi.InstancePath(ids[len(ids)-1], ""), "", "")
	require.NoError(t, err)
	var instance workflowapi.Instance
	require.NoError(t, json.Unmarshal([]byte(response), &instance))
	return instance.Status
}

// limited returns a context for one thing that the test waits for.
func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// forward returns a local address for a port of a pod, until the test ends.
func (c cluster) forward(t *testing.T, namespace, object, port string) string {
	p := c.start(t, filepath.Join(c.bin, "kubectl"), "port-forward", "--address=127.0.0.1", "-n", namespace, object, ":"+port)
	return p.await(t, `Forwarding from (\S+) `)[1]
}
