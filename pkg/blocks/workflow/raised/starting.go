// Package raised has the rules for the raised events of a workflow instance, above all for those of raise-or-start: which
// of them a turn gets, which it has consumed, what becomes of the others, and when their senders must wait. It does no I/O.
package raised

import (
	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

type event = protos.HistoryEvent

// A starting event is a raised event that carries the request to start its instance. It outlasts an instance that ends
// without having consumed it: the commit of the end leaves it in the inbox, and the next commit starts a successor with it.
// An event starts only one instance, so a workflow that never consumes its events is not restarted for ever.

const (
	// startField is the field of HistoryEvent that marks a starting event. Its bytes are the version of the format, and then
	// a CreateInstanceRequest, unless the event has started an instance already.
	startField   = 10005
	startVersion = 1
	// keptField replaces startField in an undecided event. It has the same bytes.
	keptField = 10007

	// DeliveryKeysField is the field of HistoryEvent by which an instance recognizes a repeated delivery.
	DeliveryKeysField = 10003
	// DeliveryKeysVersion is the first byte of that field. The keys follow it.
	DeliveryKeysVersion = 1
)

// MarkStarting makes a raised event a starting event. request is an encoded CreateInstanceRequest.
func MarkStarting(e *event, request []byte) {
	workflowhistory.AddField(e, startField, startVersion, request)
}

func startBytes(e *event) []byte {
	if e.GetEventRaised() == nil {
		return nil
	}
	return workflowhistory.AddedField(e, startField, startVersion)
}

// IsStarting reports whether an event has come from raise-or-start.
func IsStarting(e *event) bool { return startBytes(e) != nil }

// MayStart reports whether an event is a starting event that has not started an instance yet.
func MayStart(e *event) bool { return len(startBytes(e)) > 0 }

// IsStarter reports whether an event is a starting event that has started its instance, or has come with a rerun.
func IsStarter(e *event) bool { return IsStarting(e) && !MayStart(e) }

// StartOf returns the request of an event that may start an instance. It has no name if the event has no valid one.
func StartOf(e *event) *protos.CreateInstanceRequest { return decodeStart(startBytes(e)) }

func decodeStart(value []byte) *protos.CreateInstanceRequest {
	start := new(protos.CreateInstanceRequest)
	if proto.Unmarshal(value, start) != nil {
		start.Reset()
	}
	return start
}

// AsStarter returns a copy of a starting event that cannot start another instance.
func AsStarter(e *event) *event {
	starter := Ordinary(e)
	MarkStarting(starter, nil)
	return starter
}

// Ordinary returns a copy of a starting event that lacks the mark.
func Ordinary(e *event) *event {
	plain := &event{EventId: -1, Timestamp: e.GetTimestamp(), EventType: e.GetEventType()}
	if keys := workflowhistory.AddedField(e, DeliveryKeysField, DeliveryKeysVersion); len(keys) > 0 {
		workflowhistory.AddField(plain, DeliveryKeysField, DeliveryKeysVersion, keys)
	}
	return plain
}

// IsKept reports whether an event is an undecided one, which waits for the user's decision.
func IsKept(e *event) bool { return workflowhistory.AddedField(e, keptField, startVersion) != nil }

// AsKept returns a copy of a starting event that is marked as undecided, and starts no successor.
func AsKept(e *event) *event {
	kept := Ordinary(e)
	workflowhistory.AddField(kept, keptField, startVersion, startBytes(e))
	return kept
}

// StartOfKept returns the request that an undecided event had. It has no name if the event has started an instance.
func StartOfKept(e *event) *protos.CreateInstanceRequest {
	return decodeStart(workflowhistory.AddedField(e, keptField, startVersion))
}
