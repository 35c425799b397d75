package kafka

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// unknown stands for a missing offset or leader epoch.
const unknown = -1

// position is how far the app has come in a partition. It is safe for concurrent use.
type position struct {
	// turn has a value while a handler of the partition may run. The positions of successive assignments share it.
	turn chan struct{}

	mu sync.Mutex
	// next has the offset of the first record that is not done, and the leader epoch of the one before it.
	next kgo.EpochOffset
	// committed is the offset that the group has.
	committed int64
	// obsolete says that the topic was deleted. The offset would skip events of another topic with its name.
	obsolete bool
}

func (p *position) get() (next kgo.EpochOffset, committed int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next, p.committed
}

func (p *position) offset() int64 {
	next, _ := p.get()
	return next.Offset
}

func (p *position) set(offset int64, epoch int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = kgo.EpochOffset{Offset: offset, Epoch: epoch}
}

// begin sets the offset if it is unknown.
func (p *position) begin(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Offset == unknown {
		p.next.Offset = offset
	}
}

func (p *position) uncommitted() (next kgo.EpochOffset, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next, p.next.Offset != p.committed && !p.obsolete
}

func (p *position) setCommitted(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.committed = offset
}

func (p *position) discard() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.obsolete = true
}

const originVersion = 1

// origin says where a group has begun to read a topic, and so where it continues in a partition that has no offset. It
// is the metadata of each committed offset. Other clients and older sidecars commit none.
type origin struct {
	Version int `json:"version"`
	// Since is when the group began, in Unix milliseconds.
	Since int64 `json:"since"`
	// Partitions is how many the topic had then. All events of the others are new.
	Partitions int `json:"partitions"`
}

func parseOrigin(note *string) (o origin, ok bool) {
	ok = note != nil && json.Unmarshal([]byte(*note), &o) == nil && o.Version == originVersion
	return o, ok
}

func (o origin) note() string {
	text, _ := json.Marshal(o) // it has only numbers
	return string(text)
}

// memory is what a receiver knows about its topics across assignments, members and subscriptions. It replaces offsets
// that the group has lost. It is safe for concurrent use.
type memory struct {
	mu     sync.Mutex
	topics map[string]*history
}

type history struct {
	// id is zero until the topic has been seen, and before Kafka 2.8.
	id     [16]byte
	origin origin
	// begun says that the group has had partitions of the topic.
	begun     bool
	positions map[int32]*position
}

func newMemory() *memory { return &memory{topics: make(map[string]*history)} }

// see notes that a topic exists, and reports whether it has replaced another one with its name.
func (m *memory) see(topic string, id [16]byte, partitions int) (replaced bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var none [16]byte
	switch h := m.topics[topic]; {
	case h == nil:
		m.reset(topic, partitions)
	case id == none:
		return false
	case h.id != none && h.id != id:
		m.reset(topic, 0)
		replaced = true
	}
	m.topics[topic].id = id
	return replaced
}

// restart notes that a topic is missing, so that all events are new once it exists.
func (m *memory) restart(topic string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reset(topic, 0)
}

// reset replaces all of a topic's history but its ID. The caller holds the lock.
func (m *memory) reset(topic string, partitions int) {
	h := &history{origin: origin{Version: originVersion, Since: time.Now().UnixMilli(), Partitions: partitions}, positions: make(map[int32]*position)}
	if old := m.topics[topic]; old != nil {
		h.id = old.id
		for _, p := range old.positions {
			p.discard()
		}
	}
	m.topics[topic] = h
}

// originOf returns the earliest among the remembered origin and those of the group's commits. isNew says that the group
// begins to read the topic with this call. The topic must have been seen.
func (m *memory) originOf(topic string, committed map[int32]origin) (o origin, isNew bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.topics[topic]
	for _, other := range committed {
		if other.Since < h.origin.Since {
			h.origin = other
		}
	}
	isNew = !h.begun && len(committed) == 0
	h.begun = true
	return h.origin, isNew
}

// resume returns the position for an assigned partition whose group has the commit. The remembered position wins if the
// group has lost its offset, or has not received the last commit. The topic must have been seen.
func (m *memory) resume(id partitionID, commit kgo.EpochOffset) *position {
	m.mu.Lock()
	defer m.mu.Unlock()
	positions := m.topics[id.topic].positions
	p := &position{turn: make(chan struct{}, 1), next: commit, committed: commit.Offset}
	if old := positions[id.number]; old != nil {
		p.turn = old.turn
		if next, committed := old.get(); commit.Offset == unknown || commit.Offset == committed {
			p.next = next
		}
	}
	positions[id.number] = p
	return p
}
