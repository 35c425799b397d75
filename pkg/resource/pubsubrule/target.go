package pubsubrule

import (
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// TargetKind is the field of a rule that holds its target.
type TargetKind string

// The kinds of targets.
const (
	InvokeActor   TargetKind = "invokeActor"
	StartWorkflow TargetKind = "startWorkflow"
	RaiseEvent    TargetKind = "raiseEvent"
)

// Target is the actor or workflow that a rule has in place of a path. The metadata API has only a path for each rule,
// so the sidecar writes the target there, and the command line reads it back.
type Target struct {
	Kind TargetKind
	// Name is the actor type, the workflow, or the event to raise.
	Name string
	// Method is empty unless Kind is InvokeActor.
	Method string
}

// TargetOf returns the targets of a rule. A valid rule has at most one.
func TargetOf(rule resource.Rule) []Target {
	var all []Target
	if t := rule.InvokeActor; t != nil {
		all = append(all, Target{Kind: InvokeActor, Name: t.Type, Method: t.Method})
	}
	if t := rule.StartWorkflow; t != nil {
		all = append(all, Target{Kind: StartWorkflow, Name: t.Name})
	}
	if t := rule.RaiseEvent; t != nil {
		all = append(all, Target{Kind: RaiseEvent, Name: t.Name})
	}
	return all
}

// String returns the path for the metadata API, such as "startWorkflow:order" or "invokeActor:Cart/add".
func (t Target) String() string {
	if t.Kind == InvokeActor {
		return string(t.Kind) + ":" + t.Name + "/" + t.Method
	}
	return string(t.Kind) + ":" + t.Name
}

// ParseTarget is the reverse of String. ok is false for a path of the app.
func ParseTarget(path string) (t Target, ok bool) {
	kind, name, ok := strings.Cut(path, ":")
	t = Target{Kind: TargetKind(kind), Name: name}
	switch t.Kind {
	case InvokeActor:
		t.Name, t.Method, ok = strings.Cut(name, "/") // an actor type has no slash
	case StartWorkflow, RaiseEvent:
	default:
		ok = false
	}
	if !ok {
		return Target{}, false
	}
	return t, true
}
