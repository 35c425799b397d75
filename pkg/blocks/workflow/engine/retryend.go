package engine

import (
	"cmp"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// checkEnd returns a *retry.Refusal if something that cannot be undone has depended on the end of a failed instance. rerun is
// the zero value if it has none.
func checkEnd(rec *record.Instance, rerun record.Rerun) error {
	p := workflowhistory.ProgressOf(rec.History)
	left := raised.LeftoversOf(rec.History)
	origin := cmp.Or(workflowhistory.OriginOf(rec.ID, p.Started, workflowhistory.FailedRun), workflowhistory.OriginOf(rec.ID, p.Started, workflowhistory.KeptEvents))
	switch {
	case rec.Damaged() || signing.Condemned(rec.History) || retry.UncaughtError(p).GetErrorType() == raised.FailureHistoryLost:
		return retry.Refuse(workflowapi.RefusedDamaged, "its history is damaged")
	case rerun.Pending:
		return retry.Refuse(workflowapi.RefusedRerun, "its rerun %s is being created: repeat that request if it was interrupted", rerun.ID)
	case rerun.ID != "":
		return retry.Refuse(workflowapi.RefusedRerun, "its rerun %s has taken over its work", rerun.ID)
	case origin != "":
		return retry.Refuse(workflowapi.RefusedReplaced, "it is a copy from an earlier run of %s, so only a rerun can continue it", origin)
	case slices.ContainsFunc(rec.Inbox, raised.IsPassedOn) || len(left.Passed)+len(left.Kept) > 0:
		return retry.Refuse(workflowapi.RefusedReplaced, "it has passed some of its events on to another instance, so only a rerun can continue it")
	case raised.VetoOf(rec.Inbox) != "":
		return retry.Refuse(workflowapi.RefusedOvertaken, "%s", raised.VetoOf(rec.Inbox))
	case workflowkey.OrderingOf(p.Started) != "":
		return retry.Refuse(workflowapi.RefusedOrdered, "later instances with its ordering key may have run since it failed; with onFailure, an instance keeps its place")
	}
	return nil
}
