package sdks

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/rueidis"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// finding is a finding or a warning of "dapr workflow check".
type finding struct {
	Cause, Message, Fix, Difference string
	InstanceIDs                     []string
}

// findings runs the check, and returns what it says of each instance.
func (s *shop) findings(code int, args ...string) (byID map[string]finding, failed int) {
	s.t.Helper()
	text, _ := s.check(code, append([]string{"--output", "json"}, args...)...)
	var report struct {
		Failed             int
		Findings, Warnings []finding
	}
	require.NoError(s.t, json.Unmarshal([]byte(text), &report))
	byID = make(map[string]finding)
	for _, f := range slices.Concat(report.Findings, report.Warnings) {
		for _, id := range f.InstanceIDs {
			require.NotContains(s.t, byID, id)
			byID[id] = f
		}
	}
	return byID, report.Failed
}

// The worker quotes.py has a workflow for each case. Its deployment "advised" follows the fix of each finding.
func TestFollowingTheAdvice(t *testing.T) {
	t.Parallel()
	const (
		right, patch = `{"EUR": "EUR", "USD": "USD"}`, `behind if ctx.is_patched("NAME"), with the old code in the else branch.`
		moved        = "now has the recorded input of step 2"
	)
	// stall is what explain says under the changed code, or empty if the instance goes on.
	cases := map[string]struct{ cause, fix, stall string }{
		"sequence":  {"moved", patch + " A new version does not help", moved},
		"parallel":  {"moved", patch, moved},
		"halfway":   {"moved", patch, "a later step now has the recorded one"},
		"versioned": {"moved", "leave their version as it was, and add a new one with @runtime.versioned_workflow", moved},
		"set":       {"nondeterministic", "Sort a set", "make it deterministic"},
		"coin":      {"nondeterministic", "terminate the instances that do not fit the corrected code, and start them anew", ""},
		"removed":   {"workflow", "Keep it registered", "the workflow removed is not registered"},
		"retired":   {"version", "Keep it registered", "start a worker that registers that version"},
		"patched":   {"patch", "Keep each patch", "the patches of patched have changed"},
		"strict":    {"error", "Let the code accept the inputs", "no tea"},
		"stamped":   {"stamp", "Take times from the workflow's context", ""},
		"detailed":  {"input", patch, ""},
	}
	names := slices.Sorted(maps.Keys(cases))
	s := newShop(t, rig.Given{})
	code := func(deployment string) []string { return python(t, "1.19", "quotes.py", deployment) }
	command := func(deployment string) []string { return append([]string{"--"}, code(deployment)...) }
	start := func(name, id string) { s.start(name, id, "tea", id, "timerCreated") }
	finish := func(id string) {
		s.approve(id)
		s.await(id, `"runtimeStatus":"COMPLETED"`)
		assert.Contains(t, s.get(id, ""), fmt.Sprintf("%q", right), id)
	}

	// These seeds give the set of quotes.py its two orders.
	s.deploy(code("old"), "PYTHONHASHSEED=1")
	for _, name := range names {
		start(name, name)
	}
	start("stamped", "stamped-2")
	start("detailed", "detailed-2")

	found, failed := s.findings(1, command("changed")...)
	for name, c := range cases {
		assert.Equal(t, c.cause, found[name].Cause, name)
		assert.Contains(t, found[name].Fix, c.fix, name)
	}
	assert.Equal(t, 10, failed, "a warning is no failure")
	assert.Equal(t, `step 1 (quote): "EUR" → "USD"`, found["sequence"].Difference)
	assert.Equal(t, `step 1 (quote): {"amount":5,"express":false} → {"amount":5,"express":true}`, found["detailed"].Difference)

	s.deploy(code("changed"), "PYTHONHASHSEED=2")
	for name, c := range cases {
		if c.stall != "" {
			s.approve(name)
			s.await(name, c.stall)
		}
	}
	finish("stamped-2")
	finish("detailed-2")

	// The random branch is on the worker that has run the earlier turns, and which therefore needs no check.
	const tosses = 12
	for n := range tosses {
		s.start("coin", fmt.Sprint("toss-", n), "tea", fmt.Sprint("toss-", n), "executionStarted")
		s.approve(fmt.Sprint("toss-", n))
	}
	for n := range tosses {
		var state string
		s.Await("the instance stops", func() bool {
			state = s.get(fmt.Sprint("toss-", n), "")
			return !strings.Contains(state, `"RUNNING"`)
		})
		assert.Regexp(t, `"runtimeStatus":"(STALLED|COMPLETED)"`, state)
		if strings.Contains(state, "STALLED") {
			s.terminate(fmt.Sprint("toss-", n))
		}
	}

	s.deploy(code("advised"), "PYTHONHASHSEED=2")
	start("stamped", "stamped-3")
	found, failed = s.findings(1, append([]string{"--strict"}, command("advised")...)...)
	assert.ElementsMatch(t, []string{"coin", "stamped"}, slices.Collect(maps.Keys(found)))
	assert.Equal(t, 2, failed, "--strict counts the warning")
	s.terminate("coin")
	start("coin", "coin-2")
	for _, name := range names {
		if cases[name].stall != "" {
			s.await(name, `"runtimeStatus":"COMPLETED"`)
			assert.Contains(t, s.get(name, ""), fmt.Sprintf("%q", right), name)
		}
	}
	for _, id := range []string{"coin-2", "stamped", "stamped-3", "detailed"} {
		finish(id)
	}

	// New instances get the change.
	for _, name := range []string{"sequence", "versioned"} {
		start(name, "new-"+name)
		history := s.get("new-"+name, workflowapi.HistoryPart)
		assert.Less(t, strings.Index(history, "USD"), strings.Index(history, "EUR"), name)
	}
}

func TestFollowingTheAdviceForDataThatCannotBeUsed(t *testing.T) {
	t.Parallel()
	s := newShop(t, rig.Given{Args: []string{"--max-body-size", "64Ki"}})
	code := []string{filepath.Join(s.bin, "orders"), "reserve", "charge"}
	s.deploy(code)
	s.start("order", "damaged", "tea", "damaged", "timerCreated")
	s.start("order", "large", strings.Repeat("x", 25<<10), "large", "executionStalled")
	s.await("large", "raise the limit that is named, such as --max-body-size")

	s.Stop()
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{s.world.redis}, DisableCache: true})
	require.NoError(t, err)
	defer client.Close()
	keys, err := client.Do(t.Context(), client.B().Keys().Pattern("*||damaged||history-000001").Build()).AsStrSlice()
	require.NoError(t, err)
	require.Len(t, keys, 1)
	// A deleted row would cost each read the wait for a replica of the store.
	require.NoError(t, client.Do(t.Context(), client.B().Hset().Key(keys[0]).FieldValue().FieldValue("data", "\xff").Build()).Error())

	s.app = s.world.newApp("shop", "", rig.Given{})
	s.deploy(code)
	s.await("large", `"kind":"event"`)
	found, _ := s.findings(1, append([]string{"--"}, code...)...)
	assert.Contains(t, found["damaged"].Fix, "purge a damaged instance")
	assert.Contains(t, s.get("damaged", workflowapi.HistoryPart), "history-000001 in the state store cannot be decoded")
	s.Call(http.MethodPost, workflowapi.InstancePath("damaged", workflowapi.Purge), `{"force": true}`).Is(t, http.StatusNoContent, "")
	_, status := s.check(0, append([]string{"--"}, code...)...)
	assert.Contains(t, status, "fits 1 of 1")
}

// deploy replaces the worker.
func (s *shop) deploy(command []string, env ...string) {
	s.t.Helper()
	if s.worker != nil {
		s.worker.Kill()
	}
	s.worker = s.spawn(s.t, command, append(env, "RAN="+s.ran)...)
}

func (s *shop) get(id, part string) string {
	return s.Call(http.MethodGet, workflowapi.InstancePath(id, part), "").Body
}

// await waits until the explanation of an instance has a text.
func (s *shop) await(id, text string) {
	s.t.Helper()
	s.Await(id+" shows "+text, func() bool { return strings.Contains(s.get(id, workflowapi.ExplainPart), text) })
}

func (s *shop) approve(id string) {
	s.t.Helper()
	s.Await("the event is taken", func() bool {
		return s.Call(http.MethodPost, workflowapi.InstancePath(id, workflowapi.Raise), `{"event": "approval"}`).Status == http.StatusNoContent
	})
}

func (s *shop) terminate(id string) {
	s.t.Helper()
	response := s.Call(http.MethodPost, workflowapi.InstancePath(id, workflowapi.Terminate), "{}")
	require.Less(s.t, response.Status, http.StatusMultipleChoices, response.Body)
	s.await(id, `"runtimeStatus":"TERMINATED"`)
}
