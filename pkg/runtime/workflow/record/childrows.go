package record

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/runtime/state"
)

// Dapr 1.19 has two more rows for a child, which this sidecar reads and deletes, but never writes. The first marks a
// child that has ended and has yet to tell its parent. The second has the input that the parent gave a signed child.
const parentNotifyKey, creationInputKey = "parent-notify", "creation-input"

// singleKeys returns the keys of the rows in no table that the instance can have, but for the metadata.
func (m *metadata) singleKeys() []string {
	if m.begunByDapr {
		return []string{customStatusKey, propagatedKey, parentNotifyKey, creationInputKey}
	}
	return []string{customStatusKey, propagatedKey}
}

// childRows is what the store has of these rows.
type childRows struct {
	parentNotify  bool
	creationInput *wrapperspb.StringValue // nil without the row
}

// CreationInput returns the input with which its parent created the instance, if Dapr 1.19 has stored it apart from the
// history, and otherwise nil. A commit with Reset deletes it.
func (in *Instance) CreationInput() *wrapperspb.StringValue { return in.child.creationInput }

func (l *loader) addChildRows(parentNotify, creationInput state.Item) {
	l.child.parentNotify = found(parentNotify)
	// Here, a result that is on its way to the parent is work like any other.
	l.meta.working = l.meta.working || l.child.parentNotify
	if !found(creationInput) {
		return
	}
	// Dapr does not document the encoding, so the row may be a message, as its other rows are, or the text itself.
	input := new(wrapperspb.StringValue)
	if proto.Unmarshal(creationInput.Data, input) != nil || len(input.ProtoReflect().GetUnknown()) > 0 {
		input = wrapperspb.String(string(creationInput.Data))
	}
	l.child.creationInput = input
}

// dropChildRows returns the deletes for a write, and what they leave. The marker goes with any commit, because that says
// anew whether the instance is working. The input stays until the generation ends.
func (w *writer) dropChildRows(endsGeneration bool) (deletes []state.Operation, left childRows) {
	if w.in.child.parentNotify {
		deletes = append(deletes, w.drop(parentNotifyKey))
	}
	if input := w.in.child.creationInput; input == nil || !endsGeneration {
		return deletes, childRows{creationInput: input}
	}
	return append(deletes, w.drop(creationInputKey)), childRows{}
}
