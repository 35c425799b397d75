package record

import (
	"bytes"
	"encoding/json"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// Dapr 1.19 has two more rows for a child, which this sidecar reads and deletes, but never writes. The first marks a
// child that has ended and has yet to tell its parent. The second has the input that the parent gave a signed child.
const parentNotifyKey, creationInputKey = "parent-notify", "creation-input"

// singleKeys returns the keys of the rows in no table that the instance can have, but for the metadata.
func (m *metadata) singleKeys() []string {
	keys := []string{customStatusKey, propagatedKey}
	if m.begunByDapr {
		keys = append(keys, parentNotifyKey, creationInputKey)
	}
	if m.hasAttempts {
		keys = append(keys, attemptsKey)
	}
	return keys
}

// childRows is what the store has of these rows. A Dapr version that does not know them leaves them behind at a purge,
// so they may belong to an earlier instance with the same ID. Such rows have no effect, but are deleted like the others.
type childRows struct {
	hasParentNotify, hasCreationInput bool
	creationInput                     *wrapperspb.StringValue // nil unless the row belongs to this instance
}

// CreationInput returns the input with which its parent created the instance, if Dapr 1.19 has stored it apart from the
// history, and otherwise nil. A commit with Reset deletes it.
func (in *Instance) CreationInput() *wrapperspb.StringValue { return in.child.creationInput }

// addChildRows needs the history and the inbox.
func (l *loader) addChildRows(parentNotify, creationInput state.Item) {
	l.child = childRows{hasParentNotify: found(parentNotify), hasCreationInput: found(creationInput)}
	if !l.child.hasParentNotify && !l.child.hasCreationInput {
		return
	}
	progress := workflowhistory.ProgressOf(l.History)
	parent := progress.Start(l.Inbox).GetExecutionStarted().GetParentInstance()
	if parent == nil {
		return
	}
	// Here, a result that is on its way to the parent is work like any other.
	if l.child.hasParentNotify && progress.Ended != nil {
		l.meta.working = true
	}
	if l.child.hasCreationInput {
		l.child.creationInput = decodeCreationInput(creationInput.Data, parent.GetWorkflowInstance())
	}
}

// decodeCreationInput returns nil for a row that names another parent, or is in neither of Dapr's formats. The start
// event then provides the input, which is right unless the child has continued as new.
func decodeCreationInput(row []byte, parent *protos.WorkflowInstance) *wrapperspb.StringValue {
	var stamped struct {
		ParentInstance  string `json:"parentInstance"`
		ParentExecution string `json:"parentExecution"`
		Input           string `json:"input"`
	}
	// The earlier format is a StringValue, whose first byte is a line feed.
	if bytes.HasPrefix(row, []byte("{")) && json.Unmarshal(row, &stamped) == nil {
		if stamped.ParentInstance != parent.GetInstanceId() || stamped.ParentExecution != parent.GetExecutionId().GetValue() {
			return nil
		}
		return wrapperspb.String(stamped.Input)
	}
	input := new(wrapperspb.StringValue)
	if proto.Unmarshal(row, input) != nil || len(input.ProtoReflect().GetUnknown()) > 0 {
		return nil
	}
	return input
}

// dropChildRows returns the deletes for a write, and what they leave. The marker goes with any commit, because that says
// anew whether the instance is working. The input stays until the generation ends.
func (w *writer) dropChildRows(endsGeneration bool) (deletes []state.Operation, left childRows) {
	if w.in.child.hasParentNotify {
		deletes = append(deletes, w.drop(parentNotifyKey))
	}
	left = w.in.child
	left.hasParentNotify = false
	if !left.hasCreationInput || !endsGeneration {
		return deletes, left
	}
	return append(deletes, w.drop(creationInputKey)), childRows{}
}
