package tracing

import "strings"

// This file carries the name of an actor's turn in the W3C header tracestate. Tracing libraries and ASP.NET Core
// forward that header by themselves, so the sidecar learns from which turn a request comes without help from an SDK.
//
// The name shows the origin of a request, but not that the turn waits for it. Blocks that store work for later, such as
// an event or a workflow, therefore remove the name.

const (
	turnPrefix = "dapr-turn="
	// maxMembers is the limit of the W3C's format.
	maxMembers = 32
)

// TurnName returns the name of a turn in the values of the header tracestate, or "".
func TurnName(values []string) string {
	for _, state := range values {
		for member := range strings.SplitSeq(state, ",") {
			if name, ok := strings.CutPrefix(strings.TrimSpace(member), turnPrefix); ok {
				return name
			}
		}
	}
	return ""
}

// WithTurn returns a tracestate that names a turn, in place of any other turn. If state is full, its last member is dropped.
func WithTurn(state, name string) string {
	if state == "" {
		return turnPrefix + name
	}
	return strings.Join(appendOthers([]string{turnPrefix + name}, state), ",")
}

// WithoutTurn returns a tracestate that names no turn.
func WithoutTurn(state string) string {
	if !strings.Contains(state, turnPrefix) {
		return state
	}
	return strings.Join(appendOthers(nil, state), ",")
}

// appendOthers appends the members of state that belong to other vendors.
func appendOthers(members []string, state string) []string {
	for member := range strings.SplitSeq(state, ",") {
		member = strings.TrimSpace(member)
		if member != "" && !strings.HasPrefix(member, turnPrefix) && len(members) < maxMembers {
			members = append(members, member)
		}
	}
	return members
}
