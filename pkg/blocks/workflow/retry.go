package workflow

import (
	"context"
	"net/http"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

func (b *Block) failurePolicy() failures.Policy {
	w := &b.config.Load().Spec.Workflow
	return failures.Policy{Retries: w.ActivityRetries, OnFailure: w.OnFailure}
}

func (b *Block) serveRetry(ctx context.Context, w http.ResponseWriter, id string, in workflowapi.ActionRequest) error {
	if in.GiveUp && in.DryRun {
		return errInvalid("ERR_MALFORMED_REQUEST", "giveUp has no dry run: leave out one of the two")
	}
	var done workflowapi.Retried
	err := b.on(ctx, id, "", services, func(ctx context.Context) (err error) {
		if in.GiveUp {
			done, err = b.engine.GiveUp(ctx, id)
		} else {
			done, err = b.engine.Retry(ctx, id, retry.Request{DryRun: in.DryRun, Force: in.Force || in.Alone, Alone: in.Alone, Start: in.Start})
		}
		return err
	})
	if done.Refused != "" && !in.DryRun {
		return errOfRefusal(done)
	}
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, done)
}

func errOfRefusal(done workflowapi.Retried) error {
	switch {
	case done.Refused == workflowapi.RefusedNothing:
		return apierror.New(workflowapi.CodeConflict, http.StatusConflict, codes.FailedPrecondition, "%s", done.Message)
	case failures.RefusalCode(done.Refused) == codes.Aborted:
		return apierror.New(workflowapi.CodeStillFails, http.StatusConflict, codes.Aborted, "%s", done.Message)
	}
	return apierror.New(workflowapi.CodeRetryRefused, http.StatusConflict, codes.FailedPrecondition, "%s", done.Message)
}

// attemptsOf describes the attempts of an instance's activities that have failed before or are held, by the IDs of their events.
func (b *Block) attemptsOf(instance *record.Instance) map[int32]workflowapi.Attempt {
	stored, _ := failures.Decode(instance.Attempts) // The owner logs the damage.
	stored = stored.WithAbandoned(instance.History)
	all := make(map[int32]workflowapi.Attempt, len(stored))
	for _, e := range instance.History {
		a := stored[e.GetEventId()]
		isFirstRun := a.Failed == 0 && !a.Held()
		if isFirstRun || a.Over() || e.GetTaskScheduled() == nil {
			continue
		}
		shown := workflowapi.Attempt{
			Number: a.Failed + 1, LastErrorType: a.ErrorType, LastError: a.Error, LastFailed: a.FailedAt, Next: a.Due, Postponed: a.Postponed(),
		}
		if a.Held() {
			shown.Next = time.Time{}
		}
		if limit := b.failurePolicy().MaxAttempts(e.GetTaskScheduled().GetName()); limit > 0 {
			shown.Max = max(a.Exempt+limit, shown.Number)
		}
		all[e.GetEventId()] = shown
	}
	return all
}

// holdPatience is how long a running instance may hold an activity before that needs attention.
const holdPatience = 10 * time.Minute

// holdingInstances returns a symptom for each workflow whose instances have held an activity for long. Their code may wait
// for it in a way that no replay shows. Each replica counts the instances that it owns.
func (b *Block) holdingInstances(ctx context.Context) []symptom.Symptom {
	if b.pool.Count() == 0 || !b.records.MayHold() { // A sidecar without a worker owns none, and may have no store.
		return nil
	}
	before := b.o.Clock.Now().Add(-holdPatience)
	found, complete := b.survey(ctx, record.ListHeld, b.engine.Owns, func(found []symptom.Symptom, in record.Summary) []symptom.Symptom {
		if in.HeldSince.After(before) {
			return found
		}
		return countInstance(found, symptom.Held, in, in.HeldSince)
	})
	for i := range found {
		s := &found[i]
		s.Error = "no replay has shown that the workflow waits for the activity, so it may have canceled it; only if it needs the result, run " +
			explain.Command("retry", s.Instance) + " --start ACTIVITY"
		if !complete {
			s.Error += "; more instances may hold one than were counted"
		}
	}
	return found
}
