package simulation

import (
	"net/http"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// The workflow "fragile" catches no error and has onFailure, and the activity "flaky" has activityRetries.
const (
	fragileWorkflow, flaky = "fragile", "flaky"

	flakyAttempts = 3
	flakyInterval = 3 * time.Second
)

var wrongAttempts = rule{2, "an activity has not had the attempts and pauses of activityRetries"}

func (s settings) addFailedSteps() {
	s.workflow["activityRetries"] = []any{map[string]any{"name": flaky, "maxAttempts": flakyAttempts, "interval": flakyInterval.String()}}
	s.workflow["onFailure"] = []any{map[string]any{"name": fragileWorkflow, "action": "stall"}}
}

func (in *instance) isStalled() bool {
	return len(in.history) > 0 && in.history[len(in.history)-1].GetExecutionStalled() != nil
}

// outlastFailures has an activity that may fail more often than it is repeated, and an operator who retries each stall.
func (s *story) outlastFailures() {
	s.id = fragileWorkflow + s.id
	failing := step{Op: opActivity, Number: 100, App: pick(s.dice, s.app.neighbours()...).id, Time: 100 * time.Millisecond, Flaky: true, Failures: s.number(2, 7)}
	timer := step{Op: opSleep, Number: 101, Time: s.between(time.Second, 8*time.Second)}
	s.launch(s.adopt(program{Steps: append(s.healthyActivities(1, 0), step{Op: opAbandon, Steps: []step{timer}}, failing)}))
	retries := 0
	operate := func() (isOver bool) {
		in := s.world.ledger.get(s.id)
		if in != nil && in.isStalled() {
			retries++
			s.retry()
		}
		return in == nil || in.end != nil
	}
	await(2*busyTime, operate)
	s.expect(notEnded, func() string {
		if !operate() {
			return s.id
		}
		s.checkAttempts(failing.Failures, retries)
		return ""
	})
}

func (s *story) retry() {
	o := s.try(http.MethodPost, workflowapi.InstancePath(s.id, workflowapi.Retry), "{}")
	permitted := []int{http.StatusOK}
	if !s.world.isUndisturbed(s.world.treeOf(s.id).began, o.responded) {
		// An earlier copy of the request, or a restore, may have ended the stall.
		permitted = append(permitted, http.StatusConflict, http.StatusNotFound)
	}
	s.expectStatus(o, permitted...)
}

func (s *story) checkAttempts(failures, retries int) {
	w := s.world
	in := w.ledger.get(s.id)
	if in == nil || in.end == nil || !w.isUndisturbed(in.started, in.ended) || w.wasCrowded(s.app.namespace, in.life()) {
		return
	}
	runs := w.findRuns(func(r *workerRun) bool { return r.instance == s.id && r.name == flaky })
	if len(runs) != failures+1 || retries != failures/flakyAttempts {
		w.violate(wrongAttempts, "%s has needed %d runs and %d retries for %d failures", in, len(runs), retries, failures)
	}
	for i := 1; i < len(runs); i++ {
		// Jitter may halve a pause, and the first attempt after a retry has none.
		failed := i % flakyAttempts
		if pause := runs[i].from.Sub(runs[i-1].from); failed > 0 && pause < flakyInterval<<(failed-1)/2 {
			w.violate(wrongAttempts, "attempt %d of %s has come after %s", i+1, in, pause)
		}
	}
}
