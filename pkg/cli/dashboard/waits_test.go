package dashboard

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestTheListSaysWhatTheInstancesOfItsPageWaitFor(t *testing.T) {
	due := time.Now().Add(72 * time.Hour)
	resize := workflowapi.Wait{What: "the activity resize"}
	waits := map[string][]workflowapi.Wait{
		"order": {{What: "the event <b>approval", Until: due.Add(48 * time.Hour)}, {What: "the event <b>approval", Until: due}},
		"album": {resize, resize, {What: "a timer"}, resize, {What: "the event checked"}},
		"early": {{What: "a worker: postgres://me:swordfish@db is down"}},
		"pause": {{What: "being resumed"}},
		"stuck": {{What: "a retry, after an uncaught error"}},
	}
	page := workflowapi.Page{Total: 1_000_000, Token: "more", Counts: map[string]int{"RUNNING": 1_000_000}, Instances: []workflowapi.Instance{
		{ID: "order", Status: "RUNNING", CustomStatus: `"in review"`}, {ID: "album", Status: "RUNNING"},
		{ID: "early", Status: "PENDING"}, {ID: "pause", Status: "SUSPENDED"}, {ID: "done", Status: "COMPLETED"},
		{ID: "stuck", Status: "STALLED", StallReason: workflowapi.StallFailure},
	}}
	var asked sync.Map
	s := newTestServer(t, Options{})
	register(t, s, 1, func(w http.ResponseWriter, r *http.Request) {
		path := strings.TrimPrefix(r.URL.Path, workflowapi.Path)
		id, part, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
		asked.Store(path+r.URL.Query().Get("token"), true)
		switch {
		case id == "":
			_ = json.NewEncoder(w).Encode(page)
		case part == "explain":
			_ = json.NewEncoder(w).Encode(workflowapi.Explanation{Waits: waits[id]})
		default:
			io.WriteString(w, "{}")
		}
	})
	assert.EventuallyWithT(t, func(t *assert.CollectT) {
		body := call(s, "/workflows?app=app-00&_wait=1", nil).Body.String()
		text := html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(body, ""))
		assert.Contains(t, text, "in review Waiting for the event <b>approval × 2 (due in 3")
		assert.Contains(t, text, "Waiting for the activity resize × 3; a timer and 1 more")
		assert.Contains(t, text, "Waiting for a worker: postgres://")
		assert.Contains(t, text, "Waiting for being resumed")
		assert.NotContains(t, body, "swordfish")
		assert.NotContains(t, text, "uncaught error", "the row of a stalled instance has its error already")
		_, read := asked.Load("/stuck/history")
		assert.True(t, read)
	}, time.Minute, 10*time.Millisecond)
	for _, needless := range []string{"more", "/done/explain", "/done/history", "/early/history", "/pause/history"} {
		_, found := asked.Load(needless)
		assert.False(t, found, needless)
	}
}

func TestTheListDropsTheWaitOfAnInstanceThatHasGoneOn(t *testing.T) {
	var cache faultCache
	app, row := &workflows.App{ID: "shop"}, workflowapi.Instance{ID: "order", Status: "RUNNING", Updated: time.Unix(1, 0)}
	cache.put(app, &instance{Instance: row}, cachedFault{
		waiting: waitSummary{Named: []namedWait{{What: "the event approval"}}}, updated: row.Updated, read: true, due: time.Now().Add(time.Hour),
	})
	rows := []*instance{{Instance: row}, {Instance: row}}
	rows[1].Updated = time.Unix(2, 0)
	cache.fill(t.Context(), app, rows)
	assert.Contains(t, fmt.Sprint(rows[0].Waiting), "approval")
	assert.Zero(t, rows[1].Waiting)
}
