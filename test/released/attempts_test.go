//go:build linux

package released

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// attemptsFixture has the same instances in each store with an index. Its stateExport is a live one, which has given the
// table in PostgreSQL an ID.
//
//   - "paused" waits for the second attempt of its activity.
//   - "stalled" has an activity that has failed twice, and onFailure has stalled it.
//   - "letters" runs an activity, and has most of the alphabet in a backlog that does not begin at row 0.
const attemptsFixture = "attempts.tar.gz"

const alphabet = "abcdefghijklmnopqrstuvwxyz"

func (m *machine) runWithAttempts(version string, ids ...string) (apps []*durableApp, stop func()) {
	m.write("attempts.yaml", m.read(".dapr/config.yaml")+`  workflow:
    activityRetries: [{name: invoice, maxAttempts: 5, interval: 400000h}, {name: deliver, maxAttempts: 2, interval: 10ms}]
    onFailure: [{name: step, action: stall}]
`)
	return m.runEach(ids, version, "attempts.yaml", map[string]task.Workflow{"step": step, "spell": spell})
}

// step returns the result of the activity that its input names.
func step(ctx *task.WorkflowContext) (any, error) {
	var activity, result string
	if err := ctx.GetInput(&activity); err != nil {
		return nil, err
	}
	ctx.SetCustomStatus("waiting")
	err := ctx.CallActivity(activity).Await(&result)
	return result, err
}

// spell joins as many events as the alphabet has letters. It calls the activity "slow" after the first.
func spell(ctx *task.WorkflowContext) (any, error) {
	ctx.SetCustomStatus("waiting")
	letters := make([]string, len(alphabet))
	for i := range letters {
		err := ctx.WaitForSingleEvent("go", -1).Await(&letters[i])
		if err == nil && i == 0 {
			err = ctx.CallActivity("slow").Await(nil)
		}
		if err != nil {
			return nil, err
		}
	}
	return strings.Join(letters, ""), nil
}

// awaitBody returns the response to a GET once it has a text.
func (s *sidecar) awaitBody(path, text string) (body string) {
	s.t.Helper()
	eventually.NoError(s.t, eventually.Limit, func() error {
		if body = s.call(http.MethodGet, path, "").body; !strings.Contains(body, text) {
			return fmt.Errorf("%s lacks %s: %s", path, text, body)
		}
		return nil
	})
	return body
}

func (a *durableApp) failActivities() {
	a.call(http.MethodPost, "/v1.0/workflows/dapr/step/start?instanceID=paused", `"invoice"`)
	a.call(http.MethodPost, "/v1.0/workflows/dapr/step/start?instanceID=stalled", `"deliver"`)
	a.awaitFailedActivities()
}

func (a *durableApp) awaitFailedActivities() {
	paused := a.awaitBody(instances+"/paused/explain", `"next"`)
	assert.Contains(a.t, paused, `"number":2`, a.id)
	assert.Contains(a.t, paused, `"lastError":"`+outage, a.id)
	assert.Contains(a.t, a.awaitBody(instances+"/stalled/explain", `"stallReason":"failure"`), outage, a.id)
	a.awaitList("status=STALLED", "stalled")
}

func (a *durableApp) fillBacklog() {
	a.call(http.MethodPost, "/v1.0/workflows/dapr/spell/start?instanceID=letters", "")
	a.awaitInstance("letters", "RUNNING", "")
	a.call(http.MethodPost, "/v1.0/workflows/dapr/letters/pause", "")
	a.awaitInstance("letters", "SUSPENDED", "")
	for _, letter := range alphabet {
		a.call(http.MethodPost, "/v1.0/workflows/dapr/letters/raiseEvent/go/orStart/spell", fmt.Sprintf(`"%c"`, letter))
	}
	a.call(http.MethodPost, "/v1.0/workflows/dapr/letters/resume", "")
	a.await("activity slow")
	a.awaitBody(instances+"/letters/explain", `"backlog"`)
}

func writeAttempts(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	m.writeActorStore(onRedis, "state.redis", fmt.Sprintf(`{name: redisHost, value: "localhost:%s"}`, m.redisPort))
	database := m.startPostgres()
	apps, stop := m.runWithAttempts(before, appsWithIndex...)
	for _, a := range apps {
		a.failActivities()
		a.fillBacklog()
	}
	m.output("dapr", "state", "export", "--live", "--app-id", onPostgres, "--resources-path", onPostgres, "--output-file", stateExport)
	stop()
	m.dumpPostgres(database, postgresDump, "||paused||attempts")
	require.Contains(t, m.read(postgresDump), "||letters||inbox-")
	require.NotContains(t, m.read(postgresDump), "||letters||inbox-000000")
	require.NoError(t, os.RemoveAll(m.path(onPostgres))) // it names a port of this machine
	m.pack(attemptsFixture)
}

func TestAttemptsAndBacklogsOpenWhole(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeAttempts(t)
	}
	eachFixture(t, attemptsFixture, func(m *machine) {
		m.restorePostgres(m.startPostgres(), postgresDump)
		importFile := []string{"dapr", "state", "import", "--app-id", onPostgres, "--resources-path", onPostgres, "--input-file", m.path(stateExport)}
		refusal, err := m.command(append(importFile, "--namespace", "drill")...).CombinedOutput()
		require.Error(m.t, err)
		assert.Contains(m.t, string(refusal), "is the table that was exported", "the file and the table have the same ID")
		m.checkAttempts(appsWithIndex...)

		other := newMachine(m.t)
		other.initialise()
		other.writeSQLiteStore(onPostgres)
		other.output(importFile...)
		other.checkAttempts(onPostgres)
	})
}

// checkAttempts starts the apps twice, and retries their activities the second time.
func (m *machine) checkAttempts(ids ...string) {
	for _, retried := range [][]string{nil, {"paused", "stalled"}} {
		apps, stop := m.runWithAttempts(after, ids...)
		for _, a := range apps {
			a.awaitInstance("letters", "COMPLETED", `"`+alphabet+`"`)
			a.awaitFailedActivities()
			for _, id := range retried {
				a.call(http.MethodPost, instances+"/"+id+"/retry", "")
				a.awaitInstance(id, "COMPLETED", `"after"`)
			}
		}
		stop()
	}
}

// attemptOutput is output for activities that the sidecar repeats, and for instances that go on after a failure.
func attemptOutput(m *machine) (all []string) {
	m.initialise()
	apps, _ := m.runWithAttempts(before, onSQLite)
	a := apps[0]
	a.failActivities()
	add := func(method, path string) {
		all = append(all, m.fieldsOf(method+" "+path, a.call(method, path, "").body)...)
	}
	for _, path := range []string{instances + "?status=STALLED", instances + "/paused/explain", instances + "/stalled/explain", "/v1.0-alpha1/workflow-settings"} {
		add(http.MethodGet, path)
	}
	all = append(all, m.outputsOf("workflow list --filter-status STALLED", "workflow explain paused", "workflow explain stalled", "workflow retry stalled --give-up")...)
	add(http.MethodPost, instances+"/paused/retry")
	a.awaitFailed("stalled")
	for range 2 { // the second response says that the instance exists
		add(http.MethodPost, instances+"/stalled/rerun-from-failure")
	}
	return all
}
