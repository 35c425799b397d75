package dashboard

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
)

func TestTheTimelineCompressesIdleTime(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(1e9+second, 0) }
	step := func(kind string, begin, end int64) *workflows.Step {
		return &workflows.Step{Kind: kind, Name: kind, Attempts: []*workflows.Attempt{{Begin: at(begin), End: at(end), Cancelled: kind == workflows.TimerStep}}}
	}
	course := func(steps ...*workflows.Step) workflowCourse {
		w := workflowCourse{Axis: axis{Begin: at(0), End: steps[len(steps)-1].Last().End}}
		w.Axis.compressIdleTime(steps)
		w.Steps, _ = w.timeline(steps, "", false)
		return w
	}
	w := course(step(workflows.ActivityStep, 0, 46), step(workflows.TimerStep, 46, 3646), step(workflows.ActivityStep, 3646, 3692))
	assert.Equal(t, "Received", w.Steps[1].Label)
	assert.Equal(t, time.Hour, w.Steps[1].Took)
	assert.Equal(t, []string{"54.00%", "46.00%"}, []string{w.Steps[2].Whole.X(), w.Steps[2].Whole.Width()})
	assert.Equal(t, []string{"0", "25 s", "30 min 46 s", "1 h 1 min", "+25 s"}, w.Axis.Ticks())
	s := newTestServer(t, Options{})
	page := fmt.Sprint(s.render("workflow-course", loaded{s.newRequest(httptest.NewRequest(http.MethodGet, "/workflow", nil)), w}))
	assert.Contains(t, page, "1 h 0 min idle, compressed")
	assert.Contains(t, page, `class="compressed" x="46.00%" width="8.00%"`)

	assert.Empty(t, course(step(workflows.TimerStep, 1, 3000), step(workflows.ChildStep, 0, 3600)).Axis.gaps, "a child runs")
	assert.Empty(t, course(step(workflows.TimerStep, 0, 60), step(workflows.ActivityStep, 60, 3600)).Axis.gaps, "the wait squeezes nothing")
	assert.Empty(t, course(step(workflows.TimerStep, 0, 3600)).Axis.gaps, "there is only the wait")
}
