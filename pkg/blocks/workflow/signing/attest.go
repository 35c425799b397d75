package signing

import (
	"errors"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/historysigning"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// AttestActivity adds an attestation and its certificate to the TaskCompleted or TaskFailed event of an
// activity that the instance has scheduled with that name and input.
func (s *Signer) AttestActivity(instanceID, name string, input *wrapperspb.StringValue, result *protos.HistoryEvent) error {
	if !s.On() {
		return nil
	}
	return s.attest(kindActivity, func(k key) (err error) {
		in := historysigning.ActivityAttestationInput{ParentInstanceId: instanceID, ActivityName: name, Input: input}
		if done := result.GetTaskCompleted(); done != nil {
			in.ParentTaskScheduledId, in.Output = done.GetTaskScheduledId(), done.GetResult()
			in.TerminalStatus = protos.ActivityTerminalStatus_ACTIVITY_TERMINAL_STATUS_COMPLETED
			done.Attestation, done.SignerCertificate, err = historysigning.BuildActivityAttestation(k.signer(), in)
		} else if failure := result.GetTaskFailed(); failure != nil {
			in.ParentTaskScheduledId, in.FailureDetails = failure.GetTaskScheduledId(), shorten(failure.GetFailureDetails())
			in.TerminalStatus = protos.ActivityTerminalStatus_ACTIVITY_TERMINAL_STATUS_FAILED
			failure.FailureDetails = in.FailureDetails
			failure.Attestation, failure.SignerCertificate, err = historysigning.BuildActivityAttestation(k.signer(), in)
		}
		return err
	})
}

// AttestChild adds an attestation and its certificate to the ChildWorkflowInstanceCompleted or
// ChildWorkflowInstanceFailed event of a child that the parent has started with that input; see FirstInput.
func (s *Signer) AttestChild(parentID string, input *wrapperspb.StringValue, result *protos.HistoryEvent) error {
	if !s.On() {
		return nil
	}
	return s.attest(kindChild, func(k key) (err error) {
		in := historysigning.ChildAttestationInput{ParentInstanceId: parentID, Input: input}
		if done := result.GetChildWorkflowInstanceCompleted(); done != nil {
			in.ParentTaskScheduledId, in.Output = done.GetTaskScheduledId(), done.GetResult()
			in.TerminalStatus = protos.TerminalStatus_TERMINAL_STATUS_COMPLETED
			done.Attestation, done.SignerCertificate, err = historysigning.BuildChildAttestation(k.signer(), in)
		} else if failure := result.GetChildWorkflowInstanceFailed(); failure != nil {
			in.ParentTaskScheduledId, in.FailureDetails = failure.GetTaskScheduledId(), shorten(failure.GetFailureDetails())
			in.TerminalStatus = protos.TerminalStatus_TERMINAL_STATUS_FAILED
			failure.FailureDetails = in.FailureDetails
			failure.Attestation, failure.SignerCertificate, err = historysigning.BuildChildAttestation(k.signer(), in)
		}
		return err
	})
}

func (s *Signer) attest(kind string, build func(key) error) error {
	k, err := s.key()
	if err == nil {
		err = build(k)
	}
	s.metrics.countGenerated(kind, err)
	if err != nil {
		return fmt.Errorf("attest the result of the %s: %w", kind, err)
	}
	return nil
}

// maxFailures is how many nested failures an attestation can cover.
const maxFailures = 32

// shorten returns a failure without the inner ones that an attestation cannot cover.
func shorten(failure *protos.TaskFailureDetails) *protos.TaskFailureDetails {
	last := func(f *protos.TaskFailureDetails) *protos.TaskFailureDetails {
		for range maxFailures - 1 {
			f = f.GetInnerFailure()
		}
		return f
	}
	if last(failure).GetInnerFailure() != nil {
		failure = proto.CloneOf(failure)
		last(failure).InnerFailure = nil
	}
	return failure
}

// firstInputField is our field in ParentInstanceInfo, a StringValue.
const firstInputField protowire.Number = 1001

// KeepFirstInput notes in the start event of a child's next generation the input that its parent gave
// it. The parent compares the attestation with that input, which continue-as-new would drop.
func (s *Signer) KeepFirstInput(previous, next *protos.ExecutionStartedEvent) error {
	if !s.On() || next.GetParentInstance() == nil {
		return nil
	}
	input, err := proto.Marshal(FirstInput(previous))
	if err != nil {
		return err
	}
	next.ParentInstance = proto.CloneOf(next.GetParentInstance())
	next.GetParentInstance().ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, firstInputField, protowire.BytesType), input))
	return nil
}

// FirstInput returns the input of the first generation of a child.
func FirstInput(start *protos.ExecutionStartedEvent) *wrapperspb.StringValue {
	if parent := start.GetParentInstance(); parent != nil {
		unknown := parent.ProtoReflect().GetUnknown()
		if number, kind, n := protowire.ConsumeTag(unknown); n > 0 && number == firstInputField && kind == protowire.BytesType {
			input := new(wrapperspb.StringValue)
			if data, n := protowire.ConsumeBytes(unknown[n:]); n > 0 && proto.Unmarshal(data, input) == nil {
				return input
			}
		}
	}
	return start.GetInput()
}

var errNoAttestation = errors.New("it has no attestation; an app that runs activities or children for a signed workflow needs the feature " + Feature + " too")
