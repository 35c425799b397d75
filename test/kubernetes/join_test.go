//go:build kubernetes

package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// inPod is the name under which the apps in pods report.
const inPod = "pod"

// joining is the state of the steps of joinApps.
type joining struct {
	team
	// front is the URL of the HTTP API of the app front, through which the test sends.
	front    string
	ann, bob session
}

// joinApps uses "dapr run --join" as the admin of one namespace.
func joinApps(t *testing.T, c cluster) {
	m, remove := c.newTeam(t)
	defer remove()
	m.deploy(t, "broker", "front")
	c.requireRulesApplied(t, "team", "front")
	refused := func(app string) string {
		return m.daprFails(t, "run", "--join", "--app-id", app, "--", m.probe, "wait")
	}
	require.Contains(t, refused("front"), "kubectl create configmap dapr-join -n team")
	m.kubectl(t, "create", "configmap", "dapr-join")
	require.Contains(t, refused("front"), "started before the namespace team opted in")
	m.deploy(t, "shop")
	require.Contains(t, refused("shopp"), `did you mean "shop"?`)

	j := &joining{team: m, ann: m.join(t, "shop", "ann"), bob: m.join(t, "shop", "bob")}
	j.front, _ = m.portForward(t, "front", "3500")
	require.Regexp(t, `(?s)app shop in the namespace team of the cluster "kubeone".*Writes are real.*events \(pubsub.redis\)`, j.ann.text())
	m.runSteps(t, []step{
		{name: "calls and events reach the right process", do: j.routing},
		{name: "the list and the dashboard show the sessions", do: j.shown, optional: true},
		{name: "a command is killed and the pods are replaced", do: j.killAndRoll},
		{name: "a session is stopped", do: j.stopped, optional: true},
		{name: "an app that is not deployed", do: j.undeployed},
		{name: "the app is deployed during its session", do: j.deployedLater},
	})
}

// message is a call or an event.
type message struct {
	id, mark string
	event    bool
	// err is the sender's result.
	err error
}

// send sends a call if i is even, and else an event to the topic with the app's name. It takes the marks in turn.
func (j *joining) send(ctx context.Context, app, round string, i int, marks ...string) message {
	m := message{id: fmt.Sprint(round, "-", i), mark: marks[i/2%len(marks)], event: i%2 == 1}
	if m.event {
		_, m.err = request(ctx, j.front+"/v1.0/publish/events/"+app, m.mark, fmt.Sprintf("%q", m.id))
	} else {
		_, m.err = request(ctx, j.front+"/v1.0/invoke/"+app+"/method/work", m.mark, fmt.Sprintf(`{"data":%q}`, m.id))
	}
	return m
}

// received waits until all messages that were sent without an error have arrived, and returns who has got each id.
func (j *joining) received(t *testing.T, sent []message) map[string][]string {
	t.Helper()
	var got map[string][]string
	eventually.NoError(t, 90*time.Second, func() error {
		ofPods, err := request(t.Context(), j.front+"/v1.0/invoke/front/method/reports", "", "")
		got = make(map[string][]string)
		for line := range strings.Lines(j.reports.text() + ofPods) {
			id, name, _ := strings.Cut(strings.TrimSpace(line), " ")
			got[id] = append(got[id], name)
		}
		if i := slices.IndexFunc(sent, func(m message) bool { return m.err == nil && got[m.id] == nil }); i >= 0 {
			return errors.Join(err, fmt.Errorf("%+v is lost", sent[i]))
		}
		return err
	})
	return got
}

// requireRouting sends n messages, each of which must reach only the process that its mark has in routes.
func (j *joining) requireRouting(t *testing.T, app, round string, n int, routes map[string]string) {
	t.Helper()
	const senders = 4
	marks, sent := slices.Sorted(maps.Keys(routes)), make([]message, n)
	var sending sync.WaitGroup
	for first := range senders {
		sending.Go(func() {
			for i := first; i < n; i += senders {
				sent[i] = j.send(t.Context(), app, round, i, marks...)
			}
		})
	}
	sending.Wait()
	got := j.received(t, sent)
	for _, m := range sent {
		require.NoError(t, m.err)
		if m.event { // a busy broker may deliver again
			got[m.id] = slices.Compact(got[m.id])
		}
		require.Equal(t, []string{routes[m.mark]}, got[m.id], "%+v", m)
	}
}

func (j *joining) routing(t *testing.T, c cluster) {
	j.requireRouting(t, "shop", "calm", 1000, map[string]string{"": inPod, "ann": "ann", "bob": "bob", "nobody": inPod})

	_, err := request(t.Context(), j.ann.api+"/v1.0/publish/events/shop", "", `"own"`)
	require.NoError(t, err)
	require.Equal(t, []string{"ann"}, slices.Compact(j.received(t, []message{{id: "own"}})["own"]), "what a session sends has its mark")
	require.Contains(t, c.dapr(t, "invoke", "-k", "-n", "team", "-a", "front", "-m", "repeat/1/shop/bob", "-v", "GET"), "invoked successfully")
	c.env = append(slices.Clone(c.env), "DAPR_API_TOKEN="+shopToken)
	require.Regexp(t, `^bob\n`, c.dapr(t, "invoke", "-k", "-n", "team", "-a", "shop", "-m", "name", "-v", "GET", "--session", "bob"))
}

// awaitSessions waits until the app has that many pods, each with exactly these sessions.
func (j *joining) awaitSessions(t *testing.T, app string, pods int, want ...string) {
	t.Helper()
	eventually.NoError(t, time.Minute, func() error {
		out, err := j.run(t, j.cli, "list", "-k", "-n", "team", "-o", "json")
		var rows []struct {
			AppID    string
			Sessions []struct{ Name string }
		}
		err = errors.Join(err, json.Unmarshal([]byte(out), &rows))
		var got []string
		for _, row := range rows {
			var names []string
			for _, s := range row.Sessions {
				names = append(names, s.Name)
			}
			if row.AppID == app {
				got = append(got, fmt.Sprint(names))
			}
		}
		if !slices.Equal(got, slices.Repeat([]string{fmt.Sprint(want)}, pods)) {
			return errors.Join(err, fmt.Errorf("the pods have the sessions %v:\n%s", got, out))
		}
		return err
	})
}

func (j *joining) shown(t *testing.T, c cluster) {
	j.awaitSessions(t, "shop", 2, "ann", "bob")
	require.Regexp(t, `(?s)SESSIONS.*shop .* ann \(dev@\S+\), bob \(dev@`, c.dapr(t, "list", "-k"))
	c.env = append(slices.Clone(c.env), "DAPR_API_TOKEN="+shopToken)
	b := c.openDashboard(t)
	b.shows("?_wait=1", "joined by dev")
	b.shows("app?id=shop&_wait=1", ">ann<", ">bob<", "Marked calls and events")
}

func (j *joining) killAndRoll(t *testing.T, c cluster) {
	var sent []message
	var sending sync.WaitGroup
	pausing, stop := context.WithCancel(t.Context())
	defer sending.Wait()
	defer stop()
	sending.Go(func() {
		for i := 0; backoff.Sleep(pausing, 10*time.Millisecond); i++ {
			sent = append(sent, j.send(t.Context(), "shop", "rough", i, "", "ann", "bob"))
		}
	})
	eventually.True(t, func() bool { return strings.Count(j.reports.text(), "rough-") > 20 }, "the traffic flows")
	require.NoError(t, j.ann.cmd.Process.Kill())
	j.awaitSessions(t, "shop", 2, "bob")
	c.dapr(t, "restart", "-k", "-n", "team", "shop")
	j.awaitSessions(t, "shop", 2, "bob")
	stop()
	sending.Wait()

	got, failed, strayed := j.received(t, sent), 0, 0
	for _, m := range sent {
		// A new pod keeps marked traffic until the session has joined it.
		require.Subset(t, []string{inPod, m.mark}, got[m.id], "%+v", m)
		if m.event {
			require.NoError(t, m.err)
		} else {
			require.LessOrEqual(t, len(got[m.id]), 1, "%+v has run twice", m)
		}
		if m.err != nil {
			t.Logf("%s, marked %q: %v", m.id, m.mark, m.err)
			failed++
		}
		if m.mark == "bob" && slices.Contains(got[m.id], inPod) {
			strayed++
		}
	}
	t.Logf("%d calls and events: %d calls failed, and %d with the mark of the open session reached a pod", len(sent), failed, strayed)
	j.requireRouting(t, "shop", "after", 120, map[string]string{"": inPod, "ann": inPod, "bob": "bob"})
	name, err := request(t.Context(), j.bob.api+"/v1.0/invoke/front/method/name", "", "")
	require.NoError(t, err)
	require.Equal(t, inPod, name, "the session's API has moved to a new pod")
}

func (j *joining) stopped(t *testing.T, c cluster) {
	j.bob.interrupt(t)
	j.bob = j.join(t, "shop", "bob") // the name is free at once
	require.Contains(t, c.dapr(t, "stop", "-k", "--session", "bob"), "ended the session bob of the app shop")
	require.Zero(t, j.bob.exitCode(t))
	require.Contains(t, j.bob.text(), "dev@")
	j.requireRouting(t, "shop", "stopped", 8, map[string]string{"bob": inPod})
	require.Contains(t, c.daprFails(t, "stop", "-k", "--session", "bob"), "found no session bob in the namespace team")
}

func (j *joining) awaitNoHolder(t *testing.T) {
	t.Helper()
	eventually.NoError(t, time.Minute, func() error {
		if left := j.kubectl(t, "get", "jobs,pods,services", "-l", "dapr.io/join-holder", "-o", "name"); left != "" {
			return fmt.Errorf("left: %s", left)
		}
		return nil
	})
}

// awaitCallable waits until DNS has the process that answers for the app draft.
func (j *joining) awaitCallable(t *testing.T, want string) {
	t.Helper()
	eventually.NoError(t, 90*time.Second, func() error {
		name, err := request(t.Context(), j.front+"/v1.0/invoke/draft/method/name", "", "")
		if err == nil && name != want {
			err = fmt.Errorf("%s responds", name)
		}
		return err
	})
}

func (j *joining) undeployed(t *testing.T, c cluster) {
	cyd := j.join(t, "draft", "cyd", "--service-account", "tenant")
	require.Equal(t, "tenant", c.kubectl(t, "get", "pods", "-l", "azure.workload.identity/use=true", "-o", "jsonpath={.items[*].spec.serviceAccountName}"))
	j.awaitCallable(t, "cyd")
	j.requireRouting(t, "draft", "held", 20, map[string]string{"": "cyd"})
	require.Regexp(t, `draft .* cyd \(dev@\S+, not deployed\)`, c.dapr(t, "list", "-k"))
	cyd.interrupt(t)
	j.awaitNoHolder(t)

	// The holder of a killed command is left to its deadline, which the test brings forward.
	cyd = j.join(t, "draft", "cyd")
	require.NoError(t, cyd.cmd.Process.Kill())
	require.Equal(t, "600 30", c.kubectl(t, "get", "job/draft-join", "-o", "jsonpath={.spec.activeDeadlineSeconds} {.spec.ttlSecondsAfterFinished}"))
	c.kubectl(t, "patch", "job/draft-join", "-p", `{"spec":{"activeDeadlineSeconds":1,"ttlSecondsAfterFinished":0}}`)
	j.awaitNoHolder(t)

	cyd = j.join(t, "draft", "cyd")
	c.dapr(t, "stop", "-k", "--session", "cyd", "draft")
	require.Zero(t, cyd.exitCode(t))
	j.awaitNoHolder(t)
}

func (j *joining) deployedLater(t *testing.T, _ cluster) {
	cyd := j.join(t, "draft", "cyd")
	j.deploy(t, "draft")
	require.Equal(t, 1, cyd.exitCode(t))
	require.Contains(t, cyd.text(), "the app draft has been deployed")
	j.awaitNoHolder(t)
	j.awaitCallable(t, inPod)
	const probes = "jsonpath={.items[*].spec.containers[*].name} {.items[*].spec.containers[*].readinessProbe.httpGet.port}"
	require.Equal(t, "probe istio-proxy daprd 15020", j.kubectl(t, "get", "pods", "-l", "app=draft", "-o", probes), "it has started beside a mesh")
}
