package workflowhistory

import (
	"fmt"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
)

// mismatchPrefix begins the description of a stall by code that does not fit the history. It is stored: SDKs and older
// sidecars know only Dapr's reasons, so such a stall has one of those.
const mismatchPrefix = "Code mismatch: "

// MismatchStall returns the stall for code that does not fit the history.
func MismatchStall(reason protos.StalledReason, difference string) *protos.ExecutionStalledEvent {
	return &protos.ExecutionStalledEvent{Reason: reason, Description: new(fmt.Sprintf("%s%.1000s", mismatchPrefix, difference))}
}

// MismatchOf returns the difference of a MismatchStall. stall may be nil.
func MismatchOf(stall *protos.ExecutionStalledEvent) (difference string, ok bool) {
	return strings.CutPrefix(stall.GetDescription(), mismatchPrefix)
}

// newerSDKPrefix begins the difference of a NewerSDKStall. It is stored.
const newerSDKPrefix = "the worker's SDK is newer than the sidecar, which does not know "

// NewerSDKStall returns the stall for a worker's response with an unknown part, such as "the field number 12 of
// WorkflowAction". It is a MismatchStall, so that the instance keeps accepting events.
func NewerSDKStall(unknown string) *protos.ExecutionStalledEvent {
	return MismatchStall(protos.StalledReason_VERSION_NOT_AVAILABLE, newerSDKPrefix+unknown)
}

// IsNewerSDK reports whether a stall, which may be nil, is a NewerSDKStall.
func IsNewerSDK(stall *protos.ExecutionStalledEvent) bool {
	return strings.HasPrefix(stall.GetDescription(), mismatchPrefix+newerSDKPrefix)
}

// The description of a FailureStall is failurePrefix, the error's type, failureInfix and its message. It is stored.
const (
	failurePrefix = "Uncaught error ("
	failureInfix  = "): "
)

// FailureStall returns the stall that takes the place of an instance's failure. Its reason is the one that SDKs know for
// code that is not deployed yet.
func FailureStall(failure *protos.TaskFailureDetails) *protos.ExecutionStalledEvent {
	description := fmt.Sprintf("%s%.200s%s%.1000s", failurePrefix, failure.GetErrorType(), failureInfix, failure.GetErrorMessage())
	return &protos.ExecutionStalledEvent{Reason: protos.StalledReason_VERSION_NOT_AVAILABLE, Description: &description}
}

// FailureOf returns the type and the message of a FailureStall's error. It returns nil for any other stall, and for nil.
func FailureOf(stall *protos.ExecutionStalledEvent) *protos.TaskFailureDetails {
	text, ok := strings.CutPrefix(stall.GetDescription(), failurePrefix)
	if !ok {
		return nil
	}
	errorType, message, _ := strings.Cut(text, failureInfix)
	return &protos.TaskFailureDetails{ErrorType: errorType, ErrorMessage: message}
}

// StallReason returns the word for a stall in lists, metrics and lifecycle events, or "" for nil.
func StallReason(stall *protos.ExecutionStalledEvent) string {
	_, isMismatch := MismatchOf(stall)
	switch {
	case stall == nil:
		return ""
	case FailureOf(stall) != nil:
		return "failure"
	case isMismatch && stall.GetReason() == protos.StalledReason_PATCH_MISMATCH:
		return "code_mismatch"
	}
	return strings.ToLower(stall.GetReason().String())
}
