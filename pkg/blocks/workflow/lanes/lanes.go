// Package lanes is the state machine of a queue with slots. It does no I/O of its own.
//
// A member waits in the lane of its key, and then holds a slot until it leaves. The lanes take turns. All lists are
// doubly linked rows, so an operation reads and changes a few rows however many members and keys there are.
package lanes

// MaxChanges is the most rows that one call of Join, Hold, Leave or Step changes, apart from the head.
const MaxChanges = 12

// Member is what waits for a slot or holds one. ID and Ticket identify it.
type Member struct {
	ID     string `json:"id,omitempty"`
	Ticket uint64 `json:"ticket,omitempty,string"`
	// Key groups the members for Limits.PerKey, for example by customer. Members with one key wait in one lane.
	Key string `json:"key,omitempty"`
}

// Limits are numbers of slots. 0 is no limit.
type Limits struct {
	Total int
	// PerKey does not apply to the key "".
	PerKey int
}

// Head is the root of a queue. With only an Incarnation, the queue is empty.
type Head struct {
	// Incarnation is a random number that is hashed into each row's name, so that a recreated queue never reads rows left
	// over from its predecessor.
	Incarnation uint64 `json:"incarnation,string"`
	Waiting     int    `json:"waiting"`
	Running     int    `json:"running"`
	// Holders has the members with a slot, the oldest first.
	Holders List `json:"holders,omitzero"`
	// Ready lists the lanes with waiting members, in the order of their turns. A lane that is known to have reached the
	// limit PerKey is in Full instead.
	Ready  List `json:"ready,omitzero"`
	Full   List `json:"full,omitzero"`
	PerKey int  `json:"perKey,omitempty"`
	// Epoch counts the changes of PerKey. Incrementing it invalidates the "full" mark of all lanes without writing their
	// rows.
	Epoch int `json:"epoch,omitempty"`
}

// Queue is a working copy of a stored queue, which reads rows on demand and collects changes in memory. After a failed
// read, Err is set, and all results and changes are meaningless. A Queue is not safe for concurrent use.
type Queue struct {
	Head
	Err error

	read Reader
	// stored has the rows as they were read, and changed has their new values. Nil is a missing row.
	stored, changed map[string]*Row
	// hasAllRows says that a row which stored lacks does not exist, so that nothing needs a read.
	hasAllRows bool
}

// New returns a working copy of the queue with the head h, which loads its other rows through read.
func New(h Head, read Reader) *Queue {
	return &Queue{Head: h, read: read, stored: make(map[string]*Row), changed: make(map[string]*Row), hasAllRows: h.IsEmpty()}
}

// IsEmpty reports whether the queue has no members, and therefore no rows.
func (h *Head) IsEmpty() bool { return h.Waiting+h.Running == 0 }

// Join adds a member to the end of its lane, unless the queue has the member already.
func (q *Queue) Join(m Member) {
	name := q.memberName(m)
	if q.find(name) != nil {
		return
	}
	q.changeLane(m.Key, func(lane *Row) {
		lane.Number++
		q.changed[name] = &Row{Member: m, Number: lane.Number}
		q.push(&lane.Members, name)
		lane.Waiting++
		q.Waiting++
	})
}

// Hold gives a slot to a member regardless of the limits. The member need not have joined.
func (q *Queue) Hold(m Member) {
	if q.Holds(m) {
		return
	}
	q.Leave(m)
	q.changeLane(m.Key, func(lane *Row) { q.addHolder(lane, m) })
}

// Holds reports whether a member has a slot.
func (q *Queue) Holds(m Member) bool {
	row := q.find(q.memberName(m))
	return row != nil && row.Holds
}

// Leave removes a member, if the queue has it. The member's Key is not needed.
func (q *Queue) Leave(m Member) {
	name := q.memberName(m)
	row := q.find(name)
	if row == nil {
		return
	}
	q.changeLane(row.Key, func(lane *Row) {
		if !row.Holds {
			q.removeWaiter(lane, name)
			return
		}
		q.unlink(&q.Holders, name)
		lane.Running--
		q.Running--
	})
	q.changed[name] = nil
}

// CanStep reports whether a slot is free while a lane awaits its turn, or the limit per key has changed.
func (q *Queue) CanStep(l Limits) bool {
	hasSlot := l.Total == 0 || q.Running < l.Total
	canAdmit := hasSlot && q.Ready.First != ""
	return q.Err == nil && (canAdmit || q.PerKey != l.PerKey)
}

// Step gives a slot to the first member of the next lane. It admits nobody if that lane turns out to be full, or if it
// first has to apply a changed limit per key. CanStep must be true.
func (q *Queue) Step(l Limits) (m Member, admitted bool) {
	if q.PerKey != l.PerKey {
		// Rechecking 100,000 full lanes against the new limit would not fit into a transaction. So the whole list is
		// appended to Ready, and each lane is checked when its turn comes.
		q.splice(&q.Ready, &q.Full)
		q.PerKey = l.PerKey
		q.Epoch++
		return m, false
	}
	name := q.Ready.First
	lane := q.edit(name)
	if q.listOf(lane) != &q.Ready {
		// Rows of different transactions can link the lists to each other, and the same full lanes would take turns for ever.
		q.noteBrokenLink(name)
		return m, false
	}
	q.unlink(&q.Ready, name)
	admitted = !q.isFull(lane)
	if admitted {
		m = q.get(lane.Members.First).Member
		q.removeWaiter(lane, lane.Members.First)
		q.addHolder(lane, m)
	}
	if list := q.classify(lane); list != nil {
		q.push(list, name)
	}
	return m, admitted
}

func (q *Queue) removeWaiter(lane *Row, name string) {
	q.unlink(&lane.Members, name)
	lane.Waiting--
	q.Waiting--
}

func (q *Queue) addHolder(lane *Row, m Member) {
	name := q.memberName(m)
	q.changed[name] = &Row{Member: m, Holds: true}
	q.push(&q.Holders, name)
	lane.Running++
	q.Running++
}

// changeLane creates the lane of a key if needed, changes it, and then moves it to the right list or deletes it. A lane
// that stays in its list keeps its turn.
func (q *Queue) changeLane(key string, change func(lane *Row)) {
	name := q.laneName(key)
	if q.find(name) == nil {
		q.changed[name] = &Row{Member: Member{Key: key}}
	}
	lane := q.edit(name)
	from := q.listOf(lane)
	change(lane)
	to := q.classify(lane)
	if from != to && from != nil {
		q.unlink(from, name)
	}
	if from != to && to != nil {
		q.push(to, name)
	}
	if lane.Waiting+lane.Running == 0 {
		q.changed[name] = nil
	}
}

func (q *Queue) isFull(lane *Row) bool {
	return lane.Key != "" && q.PerKey > 0 && lane.Running >= q.PerKey
}

// classify marks whether a lane has reached the limit per key, and returns the list where the lane belongs: Full, Ready,
// or nil if no member waits.
func (q *Queue) classify(lane *Row) *List {
	lane.FullIn = 0
	if q.isFull(lane) {
		lane.FullIn = q.Epoch
	}
	return q.listOf(lane)
}

func (q *Queue) listOf(lane *Row) *List {
	switch {
	case lane.Waiting == 0:
		return nil
	case lane.FullIn != 0 && lane.FullIn == q.Epoch:
		return &q.Full
	}
	return &q.Ready
}
