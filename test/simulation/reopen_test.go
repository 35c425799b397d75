package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// retriedPrefix begins the IDs of the stories retryFamily and retryWithHolds.
const retriedPrefix = "retried"

// purgedDuringRetry is the error of a child that retention has purged between its dry run and its retry.
const purgedDuringRetry = "cannot be retried, because it has been purged"

var (
	notContinued = rule{1, "a retry has not continued a failed instance"}
	notHeld      = rule{2, "a retry has started a failed activity for which the code did not wait"}
)

// retryFamily lets a service fail a fan-out and its child, repairs the service, and retries one of the two. Both must then
// have the model's result, and checkRepetitions finds any completed step that runs again.
func (s *story) retryFamily() {
	s.id = retriedPrefix + s.id
	steps := s.healthyActivities(5, time.Second)
	steps[2].NeedsService = s.chance(50)
	steps[4].NeedsService = true
	child := step{Op: opChild, Number: 6, App: pick(s.dice, s.app.neighbours()...).id, Steps: steps[3:]}
	childID := s.id + "_6"
	s.launch(s.adopt(program{Steps: []step{steps[0], {Op: opAll, Steps: []step{steps[1], steps[2], child}}}}))
	if !s.repairAfterFailure() {
		return
	}
	id := s.id
	if child.App == s.app.id {
		id = pick(s.dice, s.id, childID)
	}
	s.retryFailed(id)
}

// retryWithHolds lets a service fail three activities. The code never waits for the first, waits for the second only at
// its end, and fails with the third. One retry must complete the instance.
func (s *story) retryWithHolds() {
	const pause = 3 * time.Second
	w := s.world
	s.id = retriedPrefix + s.id
	steps := s.healthyActivities(3, time.Second)
	for i := range steps {
		steps[i].NeedsService = true
	}
	dropped, later, fatal := steps[0], steps[1], steps[2]
	during := step{Op: opDuring, Steps: []step{later, {Op: opSleep, Number: 4, Time: pause}, fatal, {Op: opSleep, Number: 5, Time: pause}}}
	s.launch(s.adopt(program{Steps: []step{{Op: opAbandon, Steps: []step{dropped}}, during}}))
	if !s.repairAfterFailure() {
		return
	}
	history := w.ledger.get(s.id).history
	// An activity that has yet to fail goes on in the background.
	allHaveFailed := len(history)-len(keptByRetry(history)) == len(steps)+1
	repaired := time.Now()
	s.retryFailed(s.id)
	s.expect(notHeld, func() string {
		for _, r := range w.findRuns(func(r *workerRun) bool { return r.kind == activityRun && r.instance == s.id }) {
			isEarly := r.step == fmt.Sprint(s.id, "_", later.Number) && r.from.Before(repaired.Add(pause))
			isUnawaited := isEarly || r.step == fmt.Sprint(s.id, "_", dropped.Number)
			if isUnawaited && allHaveFailed && w.isUndisturbed(w.treeOf(s.id).began, r.from) {
				w.violate(notHeld, "%s runs at %s", r.step, w.clock(r.from))
			}
		}
		return ""
	})
}

// repairAfterFailure repairs the story's service, and reports whether its instance has failed before that.
func (s *story) repairAfterFailure() bool {
	hasFailed := func() bool {
		in := s.world.ledger.get(s.id)
		return in != nil && in.status() == "FAILED"
	}
	await(shortBound, hasFailed)
	s.changeTree(func(t *tree) { t.isRepaired = true })
	return hasFailed()
}

// retryFailed retries a member of the story's family, and expects the topmost one to complete.
func (s *story) retryFailed(id string) {
	w := s.world
	o := s.try(http.MethodPost, workflowapi.InstancePath(id, workflowapi.Retry), "{}")
	// Retention may purge a member before its retry.
	mayLackMember := func() bool {
		purged := w.ledger.find(func(in *instance) bool { return in.root() == s.id && in.status() == "FAILED" && !in.exists() })
		return len(purged) > 0 || w.ledger.hasLostCommits(s.id)
	}
	permitted := []int{http.StatusOK}
	if mayLackMember() || !w.isCalm(o.sent, o.responded) {
		permitted = append(permitted, http.StatusConflict, http.StatusNotFound)
	}
	s.expectStatus(o, permitted...)
	s.expect(notContinued, func() string {
		in := w.ledger.get(s.id)
		if mayLackMember() || in.status() == "COMPLETED" || o.status != http.StatusOK && in.reopened == 0 {
			return ""
		}
		return s.id
	})
}

// awaitsRetry reports whether an instance of such a story has failed. The story checks whether it may stay so.
func (in *instance) awaitsRetry() bool {
	return strings.HasPrefix(in.id, retriedPrefix) && in.status() == "FAILED"
}

func (in *instance) endsWithRetry() bool {
	const retryField = 10022
	if len(in.history) == 0 {
		return false
	}
	field, _, _ := protowire.ConsumeTag(in.history[len(in.history)-1].ProtoReflect().GetUnknown())
	return field == retryField
}

func (in *instance) isRetryOf(before *instance) bool {
	return in.endsWithRetry() && (before.status() == "FAILED" || before.isStalled())
}

func keptByRetry(history []*protos.HistoryEvent) []*protos.HistoryEvent {
	return slices.DeleteFunc(slices.Clone(history), func(e *protos.HistoryEvent) bool {
		return e.GetTaskFailed() != nil || e.GetChildWorkflowInstanceFailed() != nil || e.GetExecutionCompleted() != nil
	})
}
