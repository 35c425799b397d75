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
// WorkflowAction". It is a MismatchStall, so that the instance keeps accepting events, also on older sidecars.
func NewerSDKStall(unknown string) *protos.ExecutionStalledEvent {
	return MismatchStall(protos.StalledReason_VERSION_NOT_AVAILABLE, newerSDKPrefix+unknown)
}

// IsNewerSDK reports whether a stall, which may be nil, is a NewerSDKStall.
func IsNewerSDK(stall *protos.ExecutionStalledEvent) bool {
	return strings.HasPrefix(stall.GetDescription(), mismatchPrefix+newerSDKPrefix)
}
