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
