package scheduler

import (
	"container/heap"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// entryOverhead is about what an entry needs besides its key and definition.
const entryOverhead = 128

// An entry is a job in memory. It is in one queue, or in none while a sidecar has its firing.
type entry struct {
	key     string
	encoded string // the definition
	progress
	due   instant
	in    *queue
	index int32
	// unhandled counts the attempts of the next firing that have found no handler. They use up no retry, and are not stored.
	unhandled uint16
	gone      bool // finished, deleted or replaced
}

// failures returns how many attempts the next firing has had. It must not change while the entry is in a queue.
func (e *entry) failures() int { return int(e.attempts) + int(e.unhandled) }

func newEntry(key, encoded []byte, p progress) (*entry, bool) {
	both := string(key) + string(encoded) // one allocation
	e := &entry{key: both[:len(key)], encoded: both[len(key):], progress: p}
	d, ok := decodeDefinition(e.encoded)
	e.due = d.due(p.planned)
	return e, ok
}

func (e *entry) definition() definition {
	d, _ := decodeDefinition(e.encoded) // newEntry has checked it
	return d
}

// size returns the entry's size in bytes, or 0 for a nil entry.
func (e *entry) size() int {
	if e == nil {
		return 0
	}
	return len(e.key) + len(e.encoded) + entryOverhead
}

// routeKey returns the key up to and including the app or the actor type.
func (e *entry) routeKey() string {
	end := 0
	for range 3 {
		end += strings.Index(e.key[end:], schedulerapi.Separator) + len(schedulerapi.Separator)
	}
	return e.key[:end]
}

// namespace returns the name as it is in the key.
func (e *entry) namespace() string { return namespaceOf(e.key) }

func namespaceOf(key string) string {
	_, rest, _ := strings.Cut(key, schedulerapi.Separator)
	name, _, _ := strings.Cut(rest, schedulerapi.Separator)
	return name
}

// ofWorkflow reports whether the job is a reminder of one of the actor types that run workflows.
func (e *entry) ofWorkflow() bool {
	rest, isReminder := strings.CutPrefix(e.key, string(schedulerapi.Reminder)+schedulerapi.Separator)
	_, actorType, _ := strings.Cut(rest, schedulerapi.Separator)
	actorType, _, _ = strings.Cut(actorType, schedulerapi.Separator)
	return isReminder && isOfWorkflows(actorType)
}

func isOfWorkflows(actorType string) bool {
	return reservedactor.Is(actorType) && !reservedactor.IsKind(actorType, reservedactor.Delayed)
}

// A queue is a heap of entries, with the one that is due first on top.
type queue struct {
	entries []*entry
	route   *route
	// failing counts the entries whose next firing has failed before.
	failing int
}

func (q *queue) first() *entry {
	if len(q.entries) == 0 {
		return nil
	}
	return q.entries[0]
}

func (q *queue) add(e *entry)    { heap.Push(q, e) }
func (q *queue) remove(e *entry) { heap.Remove(q, int(e.index)) }

func (q *queue) Len() int           { return len(q.entries) }
func (q *queue) Less(i, j int) bool { return q.entries[i].due < q.entries[j].due }

func (q *queue) Swap(i, j int) {
	q.entries[i], q.entries[j] = q.entries[j], q.entries[i]
	q.entries[i].index, q.entries[j].index = int32(i), int32(j)
}

func (q *queue) Push(x any) {
	e := x.(*entry)
	e.in, e.index = q, int32(len(q.entries))
	q.entries = append(q.entries, e)
	if e.failures() > 0 {
		q.failing++
	}
}

func (q *queue) Pop() any {
	last := len(q.entries) - 1
	e := q.entries[last]
	q.entries[last], q.entries = nil, q.entries[:last]
	e.in = nil
	if e.failures() > 0 {
		q.failing--
	}
	return e
}
