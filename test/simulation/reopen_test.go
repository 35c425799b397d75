package simulation

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// retriedPrefix begins the IDs of the story retryFamily.
const retriedPrefix = "retried"

// purgedDuringRetry is the error of a child that retention has purged between its dry run and its retry.
const purgedDuringRetry = "cannot be retried, because it has been purged"

var notContinued = rule{1, "a retry has not continued a failed instance"}

// retryFamily lets a service fail a fan-out and its child, repairs the service, and retries one of the two. Both must then
// have the model's result, and checkRepetitions finds any completed step that runs again.
func (s *story) retryFamily() {
	w := s.world
	s.id = retriedPrefix + s.id
	steps := s.healthyActivities(5, time.Second)
	steps[2].NeedsService = s.chance(50)
	steps[4].NeedsService = true
	child := step{Op: opChild, Number: 6, App: pick(s.dice, s.app.neighbours()...).id, Steps: steps[3:]}
	childID := s.id + "_6"
	s.launch(s.adopt(program{Steps: []step{steps[0], {Op: opAll, Steps: []step{steps[1], steps[2], child}}}}))
	hasFailed := func() bool {
		in := w.ledger.get(s.id)
		return in != nil && in.status() == "FAILED"
	}
	await(shortBound, hasFailed)
	s.changeTree(func(t *tree) { t.isRepaired = true })
	if !hasFailed() {
		return
	}

	id := s.id
	if child.App == s.app.id {
		id = pick(s.dice, s.id, childID)
	}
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

// awaitsRetry reports whether an instance of retryFamily has failed. That story checks whether it may stay so.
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
