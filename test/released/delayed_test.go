//go:build linux

package released

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// delayedFixture has the delayed events of the app shop, a job that starts a workflow, and an export of both.
//
// An event can be delayed by at most 10 years, so all are due soon after the recording. The test reads them while their
// publisher does not run.
const delayedFixture = "delayed.tar.gz"

// delayedTopic has a character that the actor id of an event must encode.
const delayedTopic = "eu/orders"

// delayedKeys are the keys of the events, by their data. Two are stored percent-encoded, and two as a hash.
var delayedKeys = map[string]string{
	"plain": "cart-ann", "encoded": "cart/7|ü%", "hashed": strings.Repeat("long ", 20) + "key",
	"canceled encoded": "cart/8|ü%", "canceled hashed": strings.Repeat("long ", 20) + "canceled key",
}

// waiting returns what the scheduler has stored for later, as the commands print it.
func (m *machine) waiting() (events, job any) {
	require.NoError(m.t, json.Unmarshal([]byte(m.output("dapr", "topics", "delayed", delayedTopic, "--output", "json")), &events))
	require.NoError(m.t, json.Unmarshal([]byte(m.output("dapr", "jobs", "get", "app/shop/later", "--output", "json")), &job))
	return events, job
}

func writeDelayed(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	shop := m.run("shop", "--app-port", newSubscriber(t, "", "pubsub/"+delayedTopic).port)
	began := time.Now()
	for data, key := range delayedKeys {
		metadata := url.Values{"metadata.deliverAfter": {delay().String()}, "metadata.deliverKey": {key}, "metadata.cloudevent.id": {data}}
		shop.call(http.MethodPost, "/v1.0/publish/pubsub/"+delayedTopic+"?"+metadata.Encode(), fmt.Sprintf("%q", data))
	}
	shop.call(http.MethodPost, "/v1.0/publish/pubsub/"+delayedTopic+"?metadata.deliverAfter="+delay().String(), `"without a key"`)
	shop.call(http.MethodPost, "/v1.0/jobs/later", workflowJob(`"dueTime":"2100-01-01T00:00:00Z","schedule":"@daily"`, "ü €"))
	shop.stop()
	require.Less(t, time.Since(began), delay(), "events may have been published: record on a machine that is less busy")
	events, job := m.waiting()
	text, err := json.MarshalIndent([]any{events, job}, "", " ")
	require.NoError(t, err)
	m.write("noted.json", string(text))
	m.output("dapr", "scheduler", "export", "--output-file", "jobs.backup")
	m.stopService()
	m.pack(delayedFixture)
}

func TestDelayedEventsArePublished(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeDelayed(t)
	}
	eachFixture(t, delayedFixture, func(m *machine) {
		m.checkWaiting()
		m.output("dapr", "topics", "cancel", delayedTopic, delayedKeys["canceled encoded"], delayedKeys["canceled hashed"])
		m.stopService()

		topics := []topic{"pubsub/" + delayedTopic}
		app := newSubscriber(m.t, "", topics...)
		shop := m.run("shop", "--app-port", app.port)
		want := events(topics, "plain", "encoded", "hashed", "without a key")
		app.await(m.t, want...)
		eventually.True(m.t, func() bool {
			var page struct{ Total int }
			shop.get("/v1.0-alpha1/topics/pubsub/delayed?topic="+url.QueryEscape(delayedTopic), &page)
			return page.Total == 0
		}, "the scheduler removes the published events")
		shop.stop()
		assert.ElementsMatch(m.t, want, app.events())

		m.output("dapr", "jobs", "delete", "app/shop/later")
		m.output("dapr", "scheduler", "import", "--input-file", "jobs.backup")
		m.checkWaiting()
	})
}

// checkWaiting checks that the events and the job have all values that the released programs have printed.
func (m *machine) checkWaiting() {
	var released any
	require.NoError(m.t, json.Unmarshal([]byte(m.read("noted.json")), &released))
	events, job := m.waiting()
	today := jsonValues("", []any{events, job})
	assert.Subset(m.t, today, jsonValues("", released))
	lines := strings.Join(today, "\n") + "\n"
	assert.Contains(m.t, lines, ".startWorkflow.name order\n")
	assert.Contains(m.t, lines, ".startWorkflow.overlap skip\n")
	for data, key := range delayedKeys {
		assert.Contains(m.t, lines, ".key "+key+"\n")
		assert.Contains(m.t, lines, ".id "+data+"\n")
	}
}
