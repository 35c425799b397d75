//go:build linux

package released

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// queuesFixture has the same instances in each store with an index, and a stateExport.
//
//   - "a1" and "b1" hold both slots of the workflow "ingest". "c1" waits for any slot, and "a2" and "a3" for that of their key.
//   - "first" holds an ordering key, for which "second" and "third" wait.
//   - "ticket" has replaced a failed run, which has left the undecided event "mail".
const queuesFixture = "queues.tar.gz"

const queuesConfig = "queues.yaml"

func (m *machine) writeQueuesConfig() {
	m.write(queuesConfig, m.read(".dapr/config.yaml")+`  workflow:
    keys: [{name: ingest, key: input}]
    workflowConcurrencyLimits: [{name: ingest, maxRunning: 2, perKey: {maxRunning: 1}}]
`)
}

func (m *machine) runWithQueues(version string, ids ...string) (apps []*durableApp, stop func()) {
	return m.runEach(ids, version, queuesConfig, map[string]task.Workflow{"ingest": warranty, "warranty": warranty, "ticket": ticket})
}

var ticketFailures atomic.Int64

// ticket fails if its event "go" says so, and otherwise returns its event "mail". The error differs in each replay, so
// the sidecar cannot decide whether a failed run has consumed a mail.
func ticket(ctx *task.WorkflowContext) (any, error) {
	var text string
	ctx.SetCustomStatus("waiting")
	if err := ctx.WaitForSingleEvent("go", -1).Await(&text); err != nil {
		return nil, err
	}
	if text == "fail" {
		return nil, fmt.Errorf("planned failure %d", ticketFailures.Add(1))
	}
	err := ctx.WaitForSingleEvent("mail", -1).Await(&text)
	return text, err
}

func writeQueues(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	m.writeQueuesConfig()
	m.writeActorStore(onRedis, "state.redis", fmt.Sprintf(`{name: redisHost, value: "localhost:%s"}`, m.redisPort))
	database := m.startPostgres()
	apps, stop := m.runWithQueues(before, appsWithIndex...)
	for _, a := range apps {
		a.queueInstances()
		a.replaceFailedRun()
		a.saveForExport()
	}
	stop()
	m.writeStateExport()
	m.stopService()
	m.dumpPostgres(database, postgresDump, ".queue||")
	require.NoError(t, os.RemoveAll(m.path(onPostgres))) // it names a port of this machine
	m.pack(queuesFixture)
}

// ingest starts an instance whose key is the first letter of its ID.
func (a *durableApp) ingest(id string) {
	a.call(http.MethodPost, "/v1.0/workflows/dapr/ingest/start?instanceID="+id, fmt.Sprintf("%q", id[:1]))
}

func (a *durableApp) queueInstances() {
	for _, id := range []string{"a1", "a2", "a3", "b1", "c1"} {
		a.ingest(id)
	}
	for _, id := range []string{"first", "second", "third"} {
		a.call(http.MethodPost, "/v1.0/workflows/dapr/warranty/start?dapr.workflow.ordering_key=live&instanceID="+id, "")
	}
	for _, id := range []string{"a1", "b1", "first"} {
		a.awaitInstance(id, "RUNNING", "")
	}
}

func (a *durableApp) replaceFailedRun() {
	a.call(http.MethodPost, "/v1.0/workflows/dapr/ticket/raiseEvent/mail/orStart/ticket", `"größe"`)
	a.call(http.MethodPost, "/v1.0/workflows/dapr/ticket/raiseEvent/go/orStart/ticket", `"fail"`)
	a.awaitFailed("ticket-events-")
	a.call(http.MethodPost, "/v1.0/workflows/dapr/ticket/raiseEvent/go/orStart/ticket", `"reopen"`)
	a.awaitInstance("ticket", "RUNNING", "")
	a.awaitFailed("ticket-failed-")
}

// awaitFailed returns the ID of the only failed instance with a prefix.
func (a *durableApp) awaitFailed(prefix string) string {
	a.t.Helper()
	query := "status=FAILED&idPrefix=" + prefix
	eventually.True(a.t, func() bool { return len(a.list(query).Instances) == 1 }, "%s lists one instance for %s", a.id, query)
	return a.list(query).Instances[0].InstanceID
}

func TestQueuesAndFailedRunsOpenWhole(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeQueues(t)
	}
	t.Run("export", testStateExport)
	eachFixture(t, queuesFixture, func(m *machine) {
		m.restorePostgres(m.startPostgres(), postgresDump)
		for _, check := range []func(*durableApp){checkAndAdvanceQueues, checkAndEmptyQueues} {
			apps, stop := m.runWithQueues(after, appsWithIndex...)
			for _, a := range apps {
				check(a)
			}
			stop()
		}
	})
}

// finish ends a running instance, and waits until the next one of its queue runs.
func (a *durableApp) finish(id, next string) {
	a.t.Helper()
	a.raise(id, "done")
	a.awaitInstance(id, "COMPLETED", `"done"`)
	a.awaitInstance(next, "RUNNING", "")
}

// checkAndAdvanceQueues leaves queues in which the released programs have written some members, and today's the others.
func checkAndAdvanceQueues(a *durableApp) {
	a.ingest("a4")
	a.awaitList("status=PENDING", "a4", "third", "second", "c1", "a3", "a2")
	for id, position := range map[string]int{"c1": 1, "a3": 2, "a4": 3, "third": 2} {
		var got struct{ Queue struct{ Position int } }
		a.get(instances+"/"+id+"/explain", &got)
		assert.Equal(a.t, position, got.Queue.Position, "%s of %s", id, a.id)
	}
	a.finish("b1", "c1")
	a.finish("a1", "a2")
	a.finish("first", "second")

	run, events := a.awaitFailed("ticket-failed-"), a.awaitFailed("ticket-events-")
	assert.Equal(a.t, runLinks{LastFailedRun: run}, a.runLinks("ticket"), a.id)
	assert.Equal(a.t, "ticket", a.runLinks(run).RunOf, a.id)
	assert.Equal(a.t, "ticket", a.runLinks(events).EventsOf, a.id)
	a.call(http.MethodPost, instances+"/"+events+"/rerun", "")
}

func checkAndEmptyQueues(a *durableApp) {
	a.awaitList("status=PENDING", "a4", "third", "a3")
	a.finish("a2", "a3")
	a.finish("a3", "a4")
	a.finish("second", "third")

	a.awaitInstance("ticket", "COMPLETED", `"größe"`)
	run := a.awaitFailed("ticket-")
	assert.Contains(a.t, a.call(http.MethodGet, instances+"/"+run+"/history", "").body, "planned failure", a.id)
}

// runLinks are the fields of an explanation that connect the runs of one ID.
type runLinks struct{ LastFailedRun, RunOf, EventsOf string }

func (a *durableApp) runLinks(id string) (links runLinks) {
	a.get(instances+"/"+id+"/explain", &links)
	return links
}

// queueOutput is output for queued instances, failed runs and undecided events.
func queueOutput(m *machine) (all []string) {
	m.initialise()
	m.writeQueuesConfig()
	apps, _ := m.runWithQueues(after, onSQLite)
	a := apps[0]
	a.queueInstances()
	a.replaceFailedRun()
	ids := strings.NewReplacer("RUN", a.awaitFailed("ticket-failed-"), "EVENTS", a.awaitFailed("ticket-events-"))
	for _, path := range []string{"?status=PENDING", "/second", "/a2/explain", "/ticket/explain", "/RUN/explain", "/EVENTS/explain"} {
		all = append(all, m.fieldsOf("GET "+instances+path, a.call(http.MethodGet, instances+ids.Replace(path), "").body)...)
	}
	const settings = "/v1.0-alpha1/workflow-settings"
	all = append(all, m.fieldsOf("GET "+settings, a.call(http.MethodGet, settings, "").body)...)
	return append(all, m.outputsOf("workflow list --filter-status PENDING", "workflow explain second")...)
}
