package activity

import (
	"errors"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// admit returns an error if this sidecar must not run an activity that another sidecar has sent. The code PermissionDenied
// marks a permanent refusal.
func (e *executor) admit(caller string, call *protos.ActivityInvocation) error {
	history, err := e.o.Signer.Evidence(call.GetPropagatedHistory())
	if err := e.o.Access.Activity(caller, call.GetHistoryEvent().GetTaskScheduled().GetName(), history); err != nil {
		return err
	}
	if errors.Is(err, signing.ErrTampered) {
		return status.Error(codes.PermissionDenied, err.Error())
	}
	return err
}

// attested returns the event of a task's result, with this sidecar's attestation. While the sidecar has no valid
// certificate, attested waits, so that the activity need not run again. It fails only after Close.
func (e *executor) attested(t *Task, res *protos.ActivityResponse, reason error) (*protos.HistoryEvent, error) {
	result, scheduled := e.resultOf(t, res, reason), t.Event.GetTaskScheduled()
	pauses := backoff.Doubling{First: firstPause, Longest: longestPause}
	for first := true; ; first = false {
		err := e.o.Signer.AttestActivity(t.InstanceID, scheduled.GetName(), scheduled.GetInput(), result)
		if err == nil {
			return result, nil
		}
		if first {
			e.o.Log.Warn("the result of an activity waits for a certificate", "instance", t.InstanceID, "activity", scheduled.GetName(), "error", err)
		}
		if err := pauses.Wait(e.life); err != nil {
			return nil, err
		}
	}
}
