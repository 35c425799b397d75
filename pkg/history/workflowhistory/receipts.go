package workflowhistory

import (
	"maps"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const (
	// receiptsField is the field of a WorkflowStarted with the receipts of its turn. Its bytes are the version of the
	// format, and then two varints for each receipt.
	receiptsField   = 10006
	receiptsVersion = 1
)

// Fate says what a workflow has done with a raised event. Its numbers are stored, and that of an event only grows.
type Fate uint8

const (
	// Buffered is an event that has had no effect.
	Buffered Fate = iota
	// Unclear is an event that no step has needed, but that may have changed a value.
	Unclear
	// Unexamined is an event that a step may have needed, so a replay must not leave it out.
	Unexamined
	// Consumed is an event that has had an effect.
	Consumed
)

// Receipt gives a fate to the raised event at an index of a history, and to the earlier ones of its name.
type Receipt struct {
	At   int
	Fate Fate
}

// EventName returns the name of a raised event in upper case, because SDKs ignore the case. It is "" for other events.
func EventName(e *protos.HistoryEvent) string { return strings.ToUpper(e.GetEventRaised().GetName()) }

// WithReceipts returns a copy of a WorkflowStarted that has the receipts of its turn. An empty list says that the turn has
// consumed nothing.
func WithReceipts(turn *protos.HistoryEvent, receipts []Receipt) *protos.HistoryEvent {
	var value []byte
	for _, r := range receipts {
		value = protowire.AppendVarint(protowire.AppendVarint(value, uint64(r.At)), uint64(r.Fate))
	}
	turn = proto.CloneOf(turn)
	turn.ProtoReflect().SetUnknown(nil)
	AddField(turn, receiptsField, receiptsVersion, value)
	return turn
}

// receiptsOf returns false unless a turn has valid receipts for the indexes below end.
func receiptsOf(turn *protos.HistoryEvent, end int) (receipts []Receipt, ok bool) {
	value := AddedField(turn, receiptsField, receiptsVersion)
	if value == nil {
		return nil, false
	}
	for len(value) > 0 {
		at, size := protowire.ConsumeVarint(value)
		if size < 0 || size == len(value) || at >= uint64(end) || Fate(value[size]) > Consumed {
			return nil, false
		}
		receipts = append(receipts, Receipt{int(at), Fate(value[size])})
		value = value[size+1:]
	}
	return receipts, true
}

// Without returns a copy of a history that lacks the events with some ascending indexes, none of which is a raised event.
// Its receipts name the new indexes.
func Without(history []*protos.HistoryEvent, removed []int) []*protos.HistoryEvent {
	kept := make([]*protos.HistoryEvent, 0, len(history)+1)
	for at, e := range history {
		if _, isRemoved := slices.BinarySearch(removed, at); isRemoved {
			continue
		}
		if receipts, _ := receiptsOf(e, len(history)); len(receipts) > 0 {
			for i, r := range receipts {
				shift, _ := slices.BinarySearch(removed, r.At)
				receipts[i].At -= shift
			}
			e = WithReceipts(e, receipts)
		}
		kept = append(kept, e)
	}
	return kept
}

// Buffer has the tracked events of a history that are not known to be consumed, and the later events of their names.
type Buffer struct {
	history []*protos.HistoryEvent
	tracked func(*protos.HistoryEvent) bool
	byName  map[string][]Receipt
}

// BufferOf follows the receipts of a history.
func BufferOf(history []*protos.HistoryEvent, tracked func(*protos.HistoryEvent) bool) Buffer {
	b := Buffer{history: history, tracked: tracked, byName: make(map[string][]Receipt)}
	turn := 0
	for at, e := range history {
		if name := EventName(e); e.GetEventRaised() != nil && (tracked(e) || b.byName[name] != nil) {
			b.byName[name] = append(b.byName[name], Receipt{At: at})
		}
		if end := at + 1; end == len(history) || history[end].GetWorkflowStarted() != nil {
			b.endTurn(turn, end)
			turn = end
		}
	}
	return b
}

func (b Buffer) endTurn(turn, end int) {
	if len(b.byName) == 0 {
		return
	}
	receipts, examined := receiptsOf(b.history[turn], end)
	for _, r := range receipts {
		b.apply(r)
	}
	firstStep := slices.IndexFunc(b.history[turn:end], func(e *protos.HistoryEvent) bool {
		_, begins := KindOf(e)
		status := e.GetExecutionCompleted().GetWorkflowStatus()
		return begins || e.GetExecutionCompleted() != nil && status != protos.OrchestrationStatus_ORCHESTRATION_STATUS_TERMINATED
	})
	if examined || firstStep < 0 {
		return
	}
	// The turn is from before receipts. If it had only one input, that has moved the workflow on.
	if firstStep == 2 {
		b.apply(Receipt{turn + 1, Consumed})
	}
	for _, queue := range b.byName {
		b.apply(Receipt{queue[len(queue)-1].At, Unexamined})
	}
}

func (b Buffer) apply(r Receipt) {
	name := EventName(b.history[r.At])
	queue := b.byName[name]
	for i := 0; i < len(queue) && queue[i].At <= r.At; i++ {
		queue[i].Fate = max(queue[i].Fate, r.Fate)
	}
	for len(queue) > 0 && (queue[0].Fate == Consumed || !b.tracked(b.history[queue[0].At])) {
		queue = queue[1:]
	}
	b.byName[name] = queue
	if len(queue) == 0 {
		delete(b.byName, name)
	}
}

// Queues returns, for each name, the indexes of the events that no recorded step has needed.
func (b Buffer) Queues() (queues [][]int) {
	for _, name := range slices.Sorted(maps.Keys(b.byName)) {
		var queue []int
		for _, r := range b.byName[name] {
			if r.Fate < Unexamined {
				queue = append(queue, r.At)
			}
		}
		if queue != nil {
			queues = append(queues, queue)
		}
	}
	return queues
}

// Left returns the tracked events that have had no effect, and those of which that is unknown, the oldest first.
//
// A workflow that has gone on to a later event of another name may have taken an event and ignored it. Only an SDK that
// records all its waits would show that.
func (b Buffer) Left() (unconsumed, undecided []*protos.HistoryEvent) {
	fates := make(map[int]Fate)
	for _, queue := range b.byName {
		for _, r := range queue {
			fates[r.At] = r.Fate
		}
	}
	recordsWaits := slices.ContainsFunc(b.history, Endless)
	overtaken := false
	for at, e := range slices.Backward(b.history) {
		switch fate, isLeft := fates[at]; {
		case !isLeft:
			overtaken = overtaken || e.GetEventRaised() != nil
		case !b.tracked(e):
		case fate != Buffered, overtaken && !recordsWaits:
			undecided = append(undecided, e)
		default:
			unconsumed = append(unconsumed, e)
		}
	}
	slices.Reverse(unconsumed)
	slices.Reverse(undecided)
	return unconsumed, undecided
}
