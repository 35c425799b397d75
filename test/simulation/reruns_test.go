package simulation

import (
	"net/http"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// serviceDown is the error of an activity whose service is down.
const serviceDown = "the service is down"

// rerunFromFailure lets one activity of a fan-out fail the workflow, repairs its service, and reruns the instance. The rerun
// must have the model's result. Copied steps keep the first instance's ID in their input, so checkRepetitions finds any
// that run again.
func (s *story) rerunFromFailure() {
	w := s.world
	steps := s.healthyActivities(4, time.Second)
	steps[1].Time = 0
	steps[2].NeedsService = true
	fanOut := step{Op: opAll, Steps: append(steps[1:], step{Op: opSleep, Number: 5, Time: 2 * time.Second})}
	s.launch(s.adopt(program{Steps: []step{steps[0], fanOut}}))
	hasFailed := func() bool {
		in := w.ledger.get(s.id)
		return in != nil && in.status() == "FAILED"
	}
	await(shortBound, hasFailed)
	s.changeTree(func(t *tree) { t.isRepaired = true })
	if !hasFailed() {
		return
	}

	id := s.id + "-again"
	o := s.try(http.MethodPost, workflowapi.InstancePath(s.id, workflowapi.RerunFromFailure), toJSON(workflowapi.ActionRequest{NewID: id}))
	permitted := []int{http.StatusCreated}
	if s.mayBeMissing(o) {
		permitted = append(permitted, http.StatusNotFound)
	}
	// A fault may repeat the call between the sidecars, or restore the source to before its failure.
	if !w.isCalm(o.sent, o.responded) || w.ledger.hasLostCommits(s.id) {
		permitted = append(permitted, http.StatusConflict)
	}
	s.expectStatus(o, permitted...)
	if w.ledger.get(id) == nil && s.keptByStore(o) {
		w.violate(notStored, "the rerun of %s", s.id)
	}
}

// awaitsRerun reports whether an instance is the first of its story, and has failed because its service was down.
func (in *instance) awaitsRerun() bool {
	return in.id == storyOf(in.id) && strings.Contains(in.end.GetFailureDetails().GetErrorMessage(), serviceDown)
}
