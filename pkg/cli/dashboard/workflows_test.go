package dashboard

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// listingSidecar lists instances, and ignores their keys. It refuses to change those whose ID begins with "stuck".
type listingSidecar struct {
	mu        sync.Mutex
	instances []workflowapi.Instance
	changed   []string
}

func (o *listingSidecar) add(id, status string, created int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.instances = append(o.instances, workflowapi.Instance{ID: id, Name: "order", Status: status, Created: time.Unix(created, 0)})
}

func (o *listingSidecar) serve(w http.ResponseWriter, r *http.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch target := strings.TrimPrefix(r.URL.Path, workflowapi.Path+"/"); {
	case r.Method == http.MethodGet:
		q, _ := workflowapi.ParseQuery(r.URL.Query())
		page := workflowapi.Page{Counts: map[string]int{}}
		for _, i := range slices.Backward(o.instances) {
			if (q.Statuses == nil || slices.Contains(q.Statuses, i.Status)) && (q.CreatedBefore.IsZero() || i.Created.Before(q.CreatedBefore)) {
				page.Instances, page.Total = append(page.Instances, i), page.Total+1
				page.Counts[i.Status]++
			}
		}
		_ = json.NewEncoder(w).Encode(page)
	case strings.HasPrefix(target, "stuck"):
		http.Error(w, `{"errorCode":"ERR_PURGE_WORKFLOW","message":"the store is <full>"}`, http.StatusInternalServerError)
	default:
		o.changed = append(o.changed, target)
		w.WriteHeader(http.StatusNoContent)
	}
}

func TestBulkAction(t *testing.T) {
	s, sidecar := newTestServer(t, Options{}), new(listingSidecar)
	register(t, s, 1, sidecar.serve)
	for i, id := range []string{"a", "stuck", "b"} {
		sidecar.add(id, "FAILED", int64(10+i))
	}
	sidecar.add("c", "RUNNING", 20)
	page := html.UnescapeString(call(s, "/workflows?app=app-00&status=FAILED&_wait=1", nil).Body.String())
	text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, "")
	assert.Regexp(t, `All 4\s+Running 1Failed 3\s+Purge 3\s`, text)
	action := "/" + regexp.MustCompile(`workflows-purge[^"]+`).FindString(page)
	confirm := url.Values{"_confirmed": {""}}

	question := call(s, action, url.Values{}).Body.String()
	assert.Contains(t, question, "Purge 3 instances of app-00?")
	assert.Contains(t, question, "--filter-min-age 1970-01-01T00:00:12.000000001Z", "the command leaves out later instances too")
	assert.Equal(t, http.StatusBadRequest, call(s, strings.Replace(action, "FAILED", "RUNNING", 1), confirm).Code)
	assert.Contains(t, call(s, strings.Replace(action, "count=3", "count=2", 1), confirm).Body.String(), "3 instances match by now, not 2")
	readOnly := New(s.source, Options{ReadOnly: true})
	assert.Equal(t, http.StatusForbidden, call(readOnly, action, confirm).Code)
	require.Empty(t, sidecar.changed)

	sidecar.add("later", "FAILED", 30)
	done := call(s, action, confirm)
	assert.Equal(t, http.StatusUnprocessableEntity, done.Code)
	assert.Regexp(t, `Purged 2 of 3 instances. 1 failed:\nstuck: .*the store is &lt;full&gt;`, done.Body.String())
	assert.ElementsMatch(t, []string{"a/purge", "b/purge"}, sidecar.changed)
}

func TestBulkActionReachesContinuedInstances(t *testing.T) {
	s, sidecar := newTestServer(t, Options{}), new(listingSidecar)
	register(t, s, 1, sidecar.serve)
	continueAsNew := func(n int, at int64) {
		sidecar.mu.Lock()
		defer sidecar.mu.Unlock()
		i := &sidecar.instances[n]
		i.FirstCreated = firstCreated(*i)
		i.Created = time.Unix(at, 0)
	}
	sidecar.add("a", "RUNNING", 10)
	sidecar.add("b", "RUNNING", 11)
	continueAsNew(1, 40)
	page := html.UnescapeString(call(s, "/workflows?app=app-00&_wait=1", nil).Body.String())
	action := "/" + regexp.MustCompile(`workflows-terminate[^"]+`).FindString(page)

	sidecar.add("later", "RUNNING", 30)
	continueAsNew(0, 50)
	call(s, action, url.Values{"_confirmed": {""}})
	assert.ElementsMatch(t, []string{"a/terminate", "b/terminate"}, sidecar.changed)
}

func TestBulkTerminationEndsAParentBeforeItsChild(t *testing.T) {
	s, sidecar := newTestServer(t, Options{}), new(listingSidecar)
	register(t, s, 1, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/parent/terminate") {
			time.Sleep(100 * time.Millisecond) // A request for the child would overtake this one.
		}
		sidecar.serve(w, r)
	})
	sidecar.add("parent", "RUNNING", 10)
	sidecar.add("child", "RUNNING", 11)
	sidecar.instances[1].Parent = "parent"
	page := html.UnescapeString(call(s, "/workflows?app=app-00&_wait=1", nil).Body.String())

	call(s, "/"+regexp.MustCompile(`workflows-terminate[^"]+`).FindString(page), url.Values{"_confirmed": {""}})
	assert.Equal(t, []string{"parent/terminate", "child/terminate"}, sidecar.changed)
}

func TestAFanOutIsOneRow(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	var steps []*workflows.Step
	add := func(name string, a workflows.Attempt) {
		a.EventID = int32(len(steps))
		steps = append(steps, &workflows.Step{Kind: workflows.ActivityStep, Name: name, Attempts: []*workflows.Attempt{&a}})
	}
	for i := range minFanOut {
		add("poll", workflows.Attempt{Begin: at(i), End: at(i + 1)})
	}
	for range 297 {
		add("resize", workflows.Attempt{Begin: at(10), End: at(11)})
	}
	add("resize", workflows.Attempt{Begin: at(10), End: at(12), Failed: true})
	add("resize", workflows.Attempt{Begin: at(10), End: at(12), Failed: true, RetryAt: at(99)})
	add("notify", workflows.Attempt{Begin: at(10)})
	add("resize", workflows.Attempt{Begin: at(11)})
	w := workflowCourse{instance: instance{Instance: workflowapi.Instance{Status: "RUNNING"}}, Axis: axis{Begin: at(0), End: at(20)}}

	rows, _ := w.timeline(steps, "", false)
	require.Len(t, rows, minFanOut+2, "tasks that follow each other keep their rows")
	assert.Equal(t, &fanOut{ID: "5", Total: 300, Completed: 297, Failed: 1, Retrying: 1}, rows[minFanOut].FanOut)
	assert.Equal(t, stretch{50, 100, "bad unfinished"}, rows[minFanOut].Whole)

	rows, chosen := w.timeline(steps, "5", true)
	var labels []string
	for _, row := range rows[chosen:] {
		labels = append(labels, fmt.Sprint(row.Name, " ", row.Label, " ", row.Chosen))
	}
	assert.Equal(t, []string{"resize Failed true", "resize Retrying false", "notify Running false"}, labels)
	s := newTestServer(t, Options{})
	w.Steps = rows
	assert.Contains(t, s.render("workflow-course", loaded{s.newRequest(httptest.NewRequest(http.MethodGet, "/workflow", nil)), w}), "297 of 300 completed")

	rows, _ = w.timeline(steps, "5", false)
	assert.Len(t, rows, minFanOut+2+300)
}

func TestTheTimelineNamesTheLimitOfAQueuedActivity(t *testing.T) {
	begin := time.Now().Add(-time.Hour)
	var steps []*workflows.Step
	for id := range int32(minFanOut) {
		steps = append(steps, &workflows.Step{Kind: workflows.ActivityStep, Name: "embed", Attempts: []*workflows.Attempt{{EventID: id, Begin: begin}}})
	}
	w := workflowCourse{instance: instance{Instance: workflowapi.Instance{Status: "RUNNING"}}, Axis: axis{Begin: begin, End: time.Now()}, MoreWaits: 3, Waits: []wait{
		{Wait: workflowapi.Wait{EventID: new(int32(0))}},
		{Wait: workflowapi.Wait{EventID: new(int32(1)), Queued: begin, Limit: "a rate for <b>"}},
	}}
	w.Steps, _ = w.timeline(steps, "0", false)
	assert.Equal(t, []string{"Running", "Queued", "Scheduled"}, []string{w.Steps[1].Label, w.Steps[2].Label, w.Steps[3].Label})
	s := newTestServer(t, Options{})
	page := s.render("workflow-course", loaded{s.newRequest(httptest.NewRequest(http.MethodGet, "/workflow", nil)), w})
	assert.Len(t, regexp.MustCompile(`(?i)queued.{1,150}ago.{1,40}for .{0,40}a rate for &lt;b&gt;`).FindAllString(fmt.Sprint(page), -1), 2, "in the fan-out and in its task")
}

func TestAHeldActivityOffersNoRetry(t *testing.T) {
	begin := time.Now().Add(-time.Hour)
	steps := []*workflows.Step{{Kind: workflows.ActivityStep, Name: "charge", Attempts: []*workflows.Attempt{{Begin: begin}}}}
	for _, attempt := range []workflowapi.Attempt{{Number: 1, Postponed: true}, {Number: 2, LastFailed: begin, Postponed: true}} {
		w := workflowCourse{instance: instance{Instance: workflowapi.Instance{Status: "RUNNING"}}, Axis: axis{Begin: begin, End: time.Now()}}
		w.Waits = []wait{{Wait: workflowapi.Wait{EventID: new(int32(0)), Attempt: attempt}}}
		w.Steps, _ = w.timeline(steps, "0", false)
		assert.Equal(t, "Held", w.Steps[0].Label)
		assert.False(t, w.CanRetry())
	}
}

func TestTheTimelineLinksToADetachedWorkflow(t *testing.T) {
	now := time.Now()
	w := workflowCourse{instance: instance{Instance: workflowapi.Instance{Status: "FAILED"}}, App: "shop", Axis: axis{Begin: now.Add(-time.Hour), End: now}}
	w.Steps, _ = w.timeline([]*workflows.Step{
		{Kind: workflows.DetachedStep, Name: "<a>", AppID: "audit", Attempts: []*workflows.Attempt{{Instance: "<a>", Begin: now, End: now}}},
	}, "", false)
	s := newTestServer(t, Options{})
	page := fmt.Sprint(s.render("workflow-course", loaded{s.newRequest(httptest.NewRequest(http.MethodGet, "/workflow", nil)), w}))
	assert.Contains(t, page, `workflow?app=audit&amp;id=%3Ca%3E">&lt;a&gt;</a>`)
	assert.NotContains(t, page, "Rerun from here")
}

func TestBulkActionByKey(t *testing.T) {
	const key = `<b>&"%ü`
	s, sidecar := newTestServer(t, Options{}), new(listingSidecar)
	register(t, s, 1, sidecar.serve)
	sidecar.instances = []workflowapi.Instance{{ID: "a", Name: "order", Status: "FAILED", Key: key, Created: time.Unix(10, 0)}}
	page := call(s, "/workflows?app=app-00&_wait=1&prefix=a&key="+url.QueryEscape(key), nil).Body.String()
	assert.Contains(t, page, ">"+html.EscapeString(key)+"</a>")
	assert.NotContains(t, page, key)
	action := "/" + regexp.MustCompile(`workflows-purge[^"]+`).FindString(html.UnescapeString(page))
	assert.Regexp(t, "--filter-key .* --filter-id-prefix a ", call(s, action, url.Values{}).Body.String())

	sidecar.add("another", "FAILED", 5) // The sidecar lists it too, because it ignores the key.
	assert.Contains(t, call(s, action, url.Values{"_confirmed": {""}}).Body.String(), "too old to filter by key")
	assert.Empty(t, sidecar.changed)
}

func TestTheListShowsThePlaceInAQueue(t *testing.T) {
	s, sidecar := newTestServer(t, Options{}), new(listingSidecar)
	register(t, s, 1, sidecar.serve)
	place := &workflowapi.QueuePlace{Kind: workflowapi.QueueOfOrderingKey, Position: 2, Waiting: 7}
	sidecar.instances = []workflowapi.Instance{{ID: "a", Status: "PENDING", OrderingKey: "<live>", Queue: place}}
	page := call(s, "/workflows?app=app-00&_wait=1", nil).Body.String()
	assert.Contains(t, page, ">ordering key &lt;live&gt;, place 2 of 7<")
	assert.NotContains(t, page, "<live>")
}
