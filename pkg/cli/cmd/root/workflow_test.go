package root

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/golden"
)

// workflowHost is a sidecar with the routes for operators. It looks at 700 instances for a page, and notes actions.
type workflowHost struct {
	instances []workflowapi.Instance
	// refusals has error codes by instance.
	refusals map[string]string
	// held has the activities that each retry holds.
	held []string
	// firstID is the id of the task that the history has first.
	firstID int
	// waits replaces those of the instances, and others has the responses of more routes by their paths.
	waits  map[string]workflowapi.Explanation
	others map[string]string
	// noStore makes every request for instances fail, as in an app without a state store for actors.
	noStore bool

	sawBrief atomic.Bool

	mu      sync.Mutex
	actions []string
}

var morning = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)

// orderEvents has one event in each line, after its time in seconds.
const orderEvents = `00 "workflowStarted": {"version": {"name": "v2", "patches": ["a", "b"]}}
00 "executionStarted": {"name": "order", "input": "\"hat\""}
01 "eventId": 0, "taskScheduled": {"name": "charge", "input": "15", "taskExecutionId": "x"}, "router": {"sourceAppID": "shop", "targetAppID": "bank"}
01 "eventId": 1, "childWorkflowInstanceCreated": {"name": "ship", "instanceId": "a1-ship"}
01 "eventId": 2, "timerCreated": {"fireAt": "2026-01-05T03:00:00Z", "externalEvent": {"name": "approval"}}
04 "workflowStarted": {}
03 "taskFailed": {"taskScheduledId": 0, "failureDetails": {"errorType": "Error", "errorMessage": "no\u001b[2J\nfunds", "stackTrace": "Error\r\n\tat charge\u001b[2J\n"}}
04 "childWorkflowInstanceCompleted": {"taskScheduledId": 1, "result": "true"}
05 "executionSuspended": {"input": "lunch"}
06 "executionResumed": {}
07 "executionStalled": {"reason": "VERSION_NOT_AVAILABLE"}
08 "workflowStarted": {}
08 "eventRaised": {"name": "approval", "input": "false"}
09 "ofANewerVersion": {}
09 "executionCompleted": {"workflowStatus": "ORCHESTRATION_STATUS_FAILED", "failureDetails": {"errorMessage": "rejected"}}`

func (h *workflowHost) serve(t *testing.T) string {
	t.Helper()
	mux := http.NewServeMux()
	handle := func(pattern string, respond func(*http.Request, workflowapi.Instance) any) {
		method, path, _ := strings.Cut(pattern, " ")
		mux.HandleFunc(method+" "+workflowapi.Path+path, func(w http.ResponseWriter, r *http.Request) {
			id := r.PathValue("id")
			at := slices.IndexFunc(h.instances, func(i workflowapi.Instance) bool { return i.ID == id })
			switch {
			case h.noStore:
				http.Error(w, `{"errorCode":"ERR_ACTOR_RUNTIME_NOT_FOUND","message":"there is no state store for actors"}`, http.StatusInternalServerError)
			case id != "" && at < 0:
				http.Error(w, `{"errorCode":"`+workflowapi.CodeNotFound+`","message":"no such instance"}`, http.StatusNotFound)
			case method == http.MethodPost && h.refusals[id] != "":
				http.Error(w, `{"errorCode":"`+h.refusals[id]+`","message":"refused"}`, http.StatusConflict)
			default:
				assert.NoError(t, json.NewEncoder(w).Encode(respond(r, h.instances[max(at, 0)])))
			}
		})
	}
	handle("GET ", func(r *http.Request, _ workflowapi.Instance) any {
		q, err := workflowapi.ParseQuery(r.URL.Query())
		assert.NoError(t, err)
		if q.Reindex {
			h.mu.Lock()
			h.actions = append(h.actions, "GET with reindex\n")
			h.mu.Unlock()
		}
		var page workflowapi.Page
		at, _ := strconv.Atoi(q.Token)
		for end := min(at+700, len(h.instances)); at < end && len(page.Instances) < q.Limit; at++ {
			i := h.instances[at]
			if (len(q.Statuses) == 0 || slices.Contains(q.Statuses, i.Status)) && (q.Name == "" || q.Name == i.Name) &&
				(q.CreatedAfter.IsZero() || i.Created.After(q.CreatedAfter)) && (q.CreatedBefore.IsZero() || i.Created.Before(q.CreatedBefore)) {
				if q.Brief {
					i = workflowapi.Instance{ID: i.ID, Name: i.Name, Status: i.Status, Created: i.Created, Updated: i.Updated}
					h.sawBrief.Store(true)
				}
				page.Instances = append(page.Instances, i)
			}
		}
		if at < len(h.instances) {
			page.Token = strconv.Itoa(at)
		}
		return page
	})
	handle("GET /{id}", func(_ *http.Request, i workflowapi.Instance) any { return i })
	handle("GET /{id}/explain", func(r *http.Request, i workflowapi.Instance) any {
		if h.waits != nil {
			return h.waits[i.ID]
		}
		if i.Name == "raced" { // Its only timer seems to have lost.
			timers := map[string][]workflowapi.Wait{"": {{Kind: "timer", What: "a timer"}}}
			return workflowapi.Explanation{Instance: i, Waits: timers[r.FormValue("awaited")]}
		}
		return workflowapi.Explanation{Instance: i, More: 2, Waits: []workflowapi.Wait{
			{Kind: "event", What: "the event a\x1b[2J", Remedy: "dapr workflow raise-event a2/a", Since: morning, Until: morning.Add(72 * time.Hour)},
		}}
	})
	handle("GET /{id}/history", func(r *http.Request, _ workflowapi.Instance) any {
		from, _ := strconv.Atoi(r.URL.Query().Get("from"))
		lines := strings.Split(orderEvents, "\n")
		event := fmt.Sprintf(`{"timestamp": "2026-01-02T03:00:%sZ", %s}`, lines[from][:2], lines[from][2:])
		event = strings.Replace(event, `"eventId": 0`, fmt.Sprint(`"eventId": `, h.firstID), 1)
		return workflowapi.History{Events: []json.RawMessage{[]byte(event)}, Next: (from + 1) % len(lines)}
	})
	note := func(r *http.Request, _ workflowapi.Instance) any {
		body, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.actions = append(h.actions, fmt.Sprintf("POST %s %s\n", strings.TrimPrefix(r.URL.Path, workflowapi.Path), body))
		if h.held != nil {
			return workflowapi.Retried{Held: h.held}
		}
		return workflowapi.Started{ID: "new"}
	}
	handle("POST ", note)
	handle("POST /{id}/{action}", note)
	for path, response := range h.others {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, response) })
	}
	mux.HandleFunc("GET /v1.0/healthz/outbound", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// taken returns the actions since its last call.
func (h *workflowHost) taken() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	actions := h.actions
	h.actions = nil
	return actions
}

// withWorkflows returns a person whose cluster has the app shop. Its first pod has an older sidecar.
func withWorkflows(t *testing.T, h *workflowHost) *person {
	t.Helper()
	return withPods(t, map[string]string{"shop-1:3500": cartHost(t, ""), "shop-2:3500": h.serve(t), "old-1:3500": cartHost(t, "")},
		appPod("default", "shop-1", "--app-id", "shop"), appPod("default", "shop-2", "--app-id", "shop"),
		appPod("two", "old-1", "--app-id", "old"), appPod("two", "web-1", "--app-id", "web"))
}

func TestATimerThatExplainOmitsStillStrands(t *testing.T) {
	p := withWorkflows(t, &workflowHost{instances: []workflowapi.Instance{{ID: "a1", Name: "raced", Status: "RUNNING"}}})
	out, errOut, code := p.run("workflow", "explain", "a1", "-k")
	require.Zero(t, code, errOut)
	assert.NotContains(t, out, "a timer")
	out, _, _ = p.run("workflow", "list", "--stranded", "-o", "ids", "-k")
	assert.Equal(t, "a1\n", out)
}

func TestStrandedNamesWhatDaprLacks(t *testing.T) {
	waiting := func(w workflowapi.Wait) workflowapi.Explanation {
		return workflowapi.Explanation{Waits: []workflowapi.Wait{w}}
	}
	instances := []workflowapi.Instance{{ID: "done", Status: "COMPLETED"}}
	waits := map[string]workflowapi.Explanation{
		"by-code": waiting(workflowapi.Wait{Kind: "event", Name: "cancel"}), "by-topic": waiting(workflowapi.Wait{Kind: "event", Name: "Approval"}),
		"unnamed": waiting(workflowapi.Wait{Kind: "event"}),
	}
	for _, id := range []string{"by-code", "by-topic", "busy", "unnamed"} {
		instances = append(instances, workflowapi.Instance{ID: id, Status: "RUNNING"})
	}
	plain := map[string]string{workflowapi.SettingsPath: `{}`, "/v1.0/metadata": `{"subscriptions":[{"topic":"t","rules":[{"path":"/t"}]}]}`, "/v1.0/jobs": `{"jobs":[{"name":"j"}]}`, topicapi.Path: `{}`}
	out, errOut, _ := withWorkflows(t, &workflowHost{instances: instances, waits: maps.Clone(waits), others: plain}).run("workflow", "list", "--stranded", "-o", "ids", "-k")
	assert.Empty(t, out+errOut, "the app uses nothing that Dapr lacks")

	waits["busy"] = waiting(workflowapi.Wait{Kind: "activity", Name: "charge"})
	p := withWorkflows(t, &workflowHost{instances: instances, waits: waits, others: map[string]string{
		workflowapi.SettingsPath: `{"activityTimeouts":true,"lifecycleTopic":"ends"}`,
		"/v1.0/metadata":         `{"subscriptions":[{"topic":"a\u001b[2J","rules":[{"path":"raiseEvent:approval"},{"path":"/other"}]}]}`,
		topicapi.Path:            `{"delayed":[{"topic":"carts","events":4}]}`,
	}})
	out, _, _ = p.run("workflow", "list", "--stranded", "-k")
	assert.Regexp(t, "^ID +STATUS\n", out, "a pipe has the columns of the plain list")
	p.terminal = true
	out, errOut, code := p.run("workflow", "list", "--stranded", "-k")
	require.Zero(t, code, errOut)
	for _, row := range []string{
		"by-topic .* waits for the event Approval from a Subscription", "busy .* loses the activity charge", "unnamed .* may wait for an event",
	} {
		assert.Regexp(t, row, out)
	}
	assert.NotRegexp(t, "by-code|done", out)
	for _, text := range []string{
		"timeouts of activities", "for the topic ends", `a\x1b[2J to raiseEvent:approval`, "4 delayed events for the topic carts", "Could not check its jobs",
	} {
		assert.Equal(t, 1, strings.Count(errOut, text), "%s in %s", text, errOut)
	}

	_, errOut, _ = withWorkflows(t, &workflowHost{instances: instances, waits: waits, others: map[string]string{
		workflowapi.SettingsPath: `{"extensions":"Component s: Dapr has no encryptActorState"}`,
		"/v1.0/metadata":         `{"subscriptions":[{"topic":"news","metadata":{"broadcast":"true"}}]}`,
	}}).run("workflow", "list", "--stranded", "-k")
	assert.Contains(t, errOut, "Component s: Dapr has no encryptActorState")
	assert.Contains(t, errOut, "the subscription to news: Dapr has no broadcast")

	p = withWorkflows(t, &workflowHost{instances: instances, waits: waits, others: map[string]string{workflowapi.SettingsPath: "no JSON"}})
	out, errOut, code = p.run("workflow", "list", "--stranded", "-o", "ids", "-k")
	assert.Zero(t, code)
	assert.Equal(t, "busy\n", out)
	assert.Contains(t, errOut, "Could not check its Configuration")
}

func TestStrandedNamesTheFeaturesOfAnAppWithoutWorkflows(t *testing.T) {
	_, errOut, code := withWorkflows(t, &workflowHost{noStore: true, others: map[string]string{
		workflowapi.SettingsPath: `{"extensions":"Component s: Dapr has no oldEncryptionKeys"}`,
		"/v1.0/metadata":         `{"subscriptions":[{"topic":"news","metadata":{"broadcast":"true"}}]}`,
	}}).run("workflow", "list", "--stranded", "-k")
	assert.Contains(t, errOut, "Component s: Dapr has no oldEncryptionKeys")
	assert.Contains(t, errOut, "the subscription to news: Dapr has no broadcast")
	assert.Contains(t, errOut, "there is no state store for actors")
	assert.Equal(t, 1, code, "a store that is only closed may have instances")
}

func TestWorkflowsInACluster(t *testing.T) {
	h := &workflowHost{instances: []workflowapi.Instance{
		{ID: "a2", Name: "order", Status: "RUNNING", Created: morning, Updated: morning, CustomStatus: "a\x1b[2J" + strings.Repeat("ü", 200)},
		{ID: "a1", Name: "order", Status: "FAILED", Created: morning.Add(-48 * time.Hour), Updated: morning, Failure: "rejected"},
		{ID: "a1-ship", Name: "ship", Status: "COMPLETED", Created: morning.Add(-time.Hour), Updated: morning, Parent: "a1"},
	}}
	p := withWorkflows(t, h)
	// Variables must not change what a command does to instances.
	p.env = append(p.env, "DAPR_API_TOKEN=secret", "DAPR_ALL=true", "DAPR_FORCE=true", "DAPR_INPUT=x")
	var b strings.Builder
	for line := range strings.Lines(`list
list -o wide -s failed,completed
list -o json -w ship -c redis://localhost
list -o ids -m 1d
list -o ids --filter-min-age 2026-01-01
list -w nothing
list --limit 1 --page 1
list -s DONE
list --filter-name=
list -m=-1h
list -n two
list -n two -a old
history a1
history a1 -o wide
history a3
explain a2 -a shop
run order -i a3 -x hat -s 2d
run order -x {item:hat}
raise-event a2/x/y -x {"a":1}
raise-event approval -w order
raise-event approval
raise-event a1/approval
suspend
suspend a2 --all
suspend a1 a3 a2 -r lunch
resume -s RUNNING
resume --all
terminate --all --dry-run
terminate a2 -o 7
purge a1 a2 --dry-run
purge --all-older-than 1d --force
purge --all --force --dry-run
purge -s RUNNING
purge -s RUNNING --force
purge --all-filter-status FAILED
rerun a1 -e 2 --new-instance-id b
rerun --all
rerun --all --new-instance-id b
recover --all`) {
		out, errOut, code := p.run(append([]string{"workflow", "-k"}, strings.Fields(line)...)...)
		fmt.Fprintf(&b, "$ dapr workflow -k %s\n%s%s%s[exit code %d]\n\n", strings.TrimSpace(line), errOut, out, strings.Join(h.taken(), ""), code)
	}
	golden.Equal(t, "workflow.txt", b.String())

	out, _, _ := p.run("workflow", "history", "a1", "-k", "-o", "json")
	var events []json.RawMessage
	require.NoError(t, json.Unmarshal([]byte(out), &events))
	require.JSONEq(t, `{"namespace": "default", "appID": "shop", "play": 1, "type": "TaskScheduled", "name": "charge", "eventId": 0,
		"timestamp": "2026-01-02T03:00:01Z", "elapsed": "1s", "status": "RUNNING", "router": "shop->bank", "executionId": "x",
		"attrs": "input=15", "data": "15", "details": null}`, string(events[2]))
	require.Contains(t, out, `"errorType": "Error",
    "errorMessage": "no\u001b[2J\nfunds",
    "stackTrace": "Error\r\n\tat charge\u001b[2J\n"`)
}

func TestRerunBeginsAtTheFirstTask(t *testing.T) {
	h := &workflowHost{firstID: 3, instances: []workflowapi.Instance{{ID: "a1", Status: "FAILED"}}}
	p := withWorkflows(t, h)
	for line, want := range map[string]string{"a1": `{"eventId":1}`, "--all": `{"eventId":1}`, "a1 -e 0": `{}`} {
		_, errOut, code := p.run(strings.Fields("workflow rerun -k " + line)...)
		require.Zero(t, code, errOut)
		require.Equal(t, []string{"POST /a1/rerun " + want + "\n"}, h.taken(), line)
	}
	p.terminal = true
	require.Contains(t, p.types("workflow", "list", "-k", "-w", "other"), "ℹ️  No workflow found")
}

func TestManyWorkflows(t *testing.T) {
	h := &workflowHost{refusals: map[string]string{"1450": workflowapi.CodeConflict, "1460": workflowapi.CodeNotFound, "0": workflowapi.CodeNoWorker}}
	for n := range 1500 {
		h.instances = append(h.instances, workflowapi.Instance{ID: strconv.Itoa(n), Name: fmt.Sprint("w", n/100), Status: "COMPLETED", Created: morning.Add(time.Duration(n))})
	}
	p := withWorkflows(t, h)

	out, errOut, _ := p.run("workflow", "list", "-k")
	require.Equal(t, 1001, strings.Count(out, "\n"))
	require.Contains(t, errOut, "--page 1000\n")
	out, errOut, _ = p.run("workflow", "list", "-k", "-o", "ids")
	require.Len(t, strings.Fields(out), 1500)
	require.Empty(t, errOut)

	out, errOut, code := p.run("workflow", "purge", "-k", "-w", "w14")
	require.Equal(t, 1, code)
	require.Len(t, h.taken(), 98, "the empty pages before them, and a refusal, stop nothing")
	require.Contains(t, out, "Skipped workflow '1460': it is purged already")
	require.Contains(t, out+errOut, "(100 of 100)")
	require.Regexp(t, `(?s)1450: refused.*purge has failed for 1 of 100 instances`, errOut)

	_, errOut, code = p.run("workflow", "purge", "-k", "-w", "w0")
	require.Equal(t, 1, code)
	require.Contains(t, errOut, fmt.Sprintf("stopped after %d of 100 instances: refused", len(h.taken())))
}

// The host ignores both filters, as an older sidecar does.
func TestASidecarThatIgnoresAFilterChangesNothing(t *testing.T) {
	h := &workflowHost{instances: []workflowapi.Instance{{ID: "a1", Name: "order", Status: "RUNNING"}, {ID: "b1", Name: "order", Status: "RUNNING"}}}
	p := withWorkflows(t, h)
	for _, filter := range []string{"--filter-key", "--filter-id-prefix"} {
		_, errOut, code := p.run("workflow", "terminate", "-k", filter, "a")
		require.Equal(t, 1, code)
		require.Contains(t, errOut, "too old to filter by key or by a prefix")
		_, errOut, code = p.run("workflow", "terminate", "-k", "--all", filter, "")
		require.NotZero(t, code)
		require.Contains(t, errOut, filter+": give the")
	}
	require.Empty(t, h.taken())
}

func TestKeysAreShownWithoutControlCharacters(t *testing.T) {
	const key = "acme\x1b[2J"
	p := withWorkflows(t, &workflowHost{instances: []workflowapi.Instance{{ID: "a1", Name: "order", Status: "RUNNING", Key: key}}})
	out, _, _ := p.run("workflow", "list", "-k", "--filter-key", key)
	require.Regexp(t, `KEY\s*\n.*acme\\x1b\[2J`, out)
	out, _, _ = p.run("workflow", "list", "-k", "-o", "json")
	require.Contains(t, out, `"key": "acme\u001b[2J"`)
	out, _, _ = p.run("workflow", "explain", "-k", "a1")
	require.Regexp(t, `Key: +acme\\x1b\[2J`, out)
}

func TestAListOfIDsAsksForDetailsOnlyIfAFilterNeedsThem(t *testing.T) {
	h := &workflowHost{instances: []workflowapi.Instance{
		{ID: "a", Status: "FAILED", Failure: "no funds", Created: morning},
		{ID: "b", Status: "FAILED", Failure: "no stock", Created: morning},
	}}
	p := withWorkflows(t, h)

	out, errOut, _ := p.run("workflow", "list", "-k", "-o", "ids", "--filter-error", "funds")
	require.Equal(t, "a\n", out, errOut)
	p.run("workflow", "list", "-k", "-o", "json")
	require.False(t, h.sawBrief.Load())

	out, _, _ = p.run("workflow", "list", "-k", "-o", "ids")
	require.Equal(t, "a\nb\n", out)
	require.True(t, h.sawBrief.Load())
}
