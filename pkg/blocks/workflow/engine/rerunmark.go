package engine

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// A failed instance remembers its rerun, so that nothing continues it a second time, even after that rerun is purged. No
// transaction spans both records. So the source is marked before the rerun is created, which excludes a retry, and again
// afterwards. If a crash comes in between, the next request finishes the rerun.

// rerunStage says how far the creation of a rerun has come.
type rerunStage string

const (
	rerunPlanned rerunStage = "planned"
	rerunCreated rerunStage = "created"
	rerunRefused rerunStage = "refused"
)

// rerunMark is the body of methodMarkRerun.
type rerunMark struct {
	ID    string     `json:"id"`
	Stage rerunStage `json:"stage"`
	// Failed is the time of the failure that the rerun has copied.
	Failed time.Time `json:"failed"`
}

func derivedRerunID(source record.Summary) string {
	return workflowhistory.RunID(source.Start.GetExecutionStarted().GetWorkflowInstance(), "rerun")
}

// RerunOf returns the rerun of a failed instance, or the zero value. source must have its details. A record from before
// marks has none, so its rerun is found only for as long as that exists.
func (e *Engine) RerunOf(ctx context.Context, source record.Summary) (record.Rerun, error) {
	if source.Rerun.ID != "" || source.Status != failed || parentOf(source.Start) != nil {
		return source.Rerun, nil
	}
	found, err := e.opts.Records.Get(ctx, derivedRerunID(source))
	if errors.Is(err, record.ErrNotFound) || failures.PermanentFromStore(err) {
		return record.Rerun{}, nil
	}
	return record.Rerun{ID: found.ID}, err
}

// markRerun tells the owner of a failed instance how far its rerun has come.
func (e *Engine) markRerun(ctx context.Context, source record.Summary, id string, stage rerunStage) error {
	isMarked := stage == rerunCreated && source.Rerun == record.Rerun{ID: id}
	if source.Status != failed || isMarked {
		return nil
	}
	encoded, err := json.Marshal(rerunMark{id, stage, source.End.GetTimestamp().AsTime()})
	if err != nil {
		return err
	}
	// A copy of a failed run has the execution of its origin, so the expectation holds for it too.
	to := address{id: source.ID, expectation: expectation{execution: executionOf(source.Start)}}
	err = e.call(ctx, to, methodMarkRerun, wrapperspb.Bytes(encoded), nil)
	switch status.Code(err) {
	case codes.FailedPrecondition, codes.AlreadyExists, codes.NotFound:
		return refusal{status.Convert(err)}
	default:
		return err
	}
}

// serveMarkRerun serves methodMarkRerun.
func (e *Engine) serveMarkRerun(ctx context.Context, id string, expected expectation, encoded []byte) error {
	var mark rerunMark
	if err := json.Unmarshal(encoded, &mark); err != nil {
		return refuse(codes.InvalidArgument, "the body of %s is invalid: %v", methodMarkRerun, err)
	}
	return e.submit(ctx, id, &request{source: fromBegunWork, do: func(in *instance) error { return in.admitRerunMark(expected, mark) }})
}

func (in *instance) admitRerunMark(expected expectation, mark rerunMark) error {
	d := in.data
	isSameFailure := d.index.Ended != nil && expected.matches(d.start) && d.index.Ended.GetTimestamp().AsTime().Equal(mark.Failed)
	stored := d.rec.Summary().Rerun
	planned := record.Rerun{ID: mark.ID, Pending: true}
	mayChange := isSameFailure && (stored.ID == "" || stored == planned)
	switch {
	case mayChange:
	case mark.Stage != rerunPlanned:
		return nil
	case !d.exists():
		return errNotFound(in.id)
	case !isSameFailure:
		return refuse(codes.FailedPrecondition, "the workflow instance %s has changed meanwhile: `%s` shows its state", in.id, explain.Command("explain", in.id))
	case stored.ID == mark.ID:
		return refuse(codes.AlreadyExists, "%s", explain.AlreadyRerun(in.id, stored))
	default:
		return refuse(codes.FailedPrecondition, "%s", explain.AlreadyRerun(in.id, stored))
	}
	var next record.Rerun
	if mark.Stage != rerunRefused {
		next = record.Rerun{ID: mark.ID, Pending: mark.Stage == rerunPlanned}
	}
	return in.committer.commit(change{Change: record.Change{Rerun: &next}})
}
