package lanes

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
)

// ErrBrokenLink means that a link leads to no row, or to one that does not belong in its list. Either another writer has
// changed the queue between two reads, or the queue is damaged.
var ErrBrokenLink = errors.New("a row is missing or misplaced")

const (
	memberPrefix = "member-"
	lanePrefix   = "lane-"
)

// Reader returns the stored row with a name, or nil if there is none. The Queue does not change the row.
type Reader func(name string) (*Row, error)

// List has the names of the rows at both ends of a list.
type List struct {
	First string `json:"first"`
	Last  string `json:"last"`
}

// Row is a member or a lane. Of the fields of Member, a lane has only Key.
type Row struct {
	Member
	Previous string `json:"previous,omitempty"`
	Next     string `json:"next,omitempty"`
	// Number is, for a lane, how many members have joined it. For a waiting member, it is the lane's count when the member
	// joined.
	Number int `json:"number,omitempty"`
	// Holds says that a member has a slot.
	Holds bool `json:"holds,omitempty"`

	// Members are those that wait in a lane.
	Members List `json:"members,omitzero"`
	Waiting int  `json:"waiting,omitempty"`
	Running int  `json:"running,omitempty"`
	// FullIn is the Head.Epoch in which a lane was found to be full, or 0.
	FullIn int `json:"fullIn,omitempty"`
}

// Changes returns the rows to write by their names. Nil stands for a stored row to delete.
func (q *Queue) Changes() map[string]*Row {
	changes := maps.Clone(q.changed)
	maps.DeleteFunc(changes, func(name string, row *Row) bool { return row == nil && q.stored[name] == nil })
	return changes
}

// HasRoom reports whether one more Join, Hold, Leave or Step is certain to keep the number of changed rows within limit.
func (q *Queue) HasRoom(limit int) bool { return len(q.changed)+MaxChanges <= limit }

// name returns the key of a row. It is a hash, because stores restrict the length and the characters of their keys.
func (q *Queue) name(kind string, ticket uint64, text string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %s", q.Incarnation, ticket, text))
	return kind + hex.EncodeToString(sum[:12])
}

func (q *Queue) memberName(m Member) string { return q.name(memberPrefix, m.Ticket, m.ID) }

func (q *Queue) laneName(key string) string { return q.name(lanePrefix, 0, key) }

// find returns the current value of a row, or nil if there is no such row. The caller must not modify the row.
func (q *Queue) find(name string) *Row {
	if row, ok := q.changed[name]; ok {
		return row
	}
	row, ok := q.stored[name]
	if !ok && !q.hasAllRows && q.Err == nil {
		row, q.Err = q.read(name)
		q.stored[name] = row
	}
	return row
}

// get returns a row that must exist. If the row is missing, get sets Err and returns an empty row.
func (q *Queue) get(name string) *Row {
	if row := q.find(name); row != nil {
		return row
	}
	q.noteBrokenLink(name)
	return new(Row)
}

func (q *Queue) noteBrokenLink(name string) {
	q.Err = cmp.Or(q.Err, fmt.Errorf("%w: %s", ErrBrokenLink, name))
}

// edit returns a modifiable copy of an existing row, and adds the copy to the changes to write.
func (q *Queue) edit(name string) *Row {
	if q.changed[name] == nil {
		q.changed[name] = new(*q.get(name))
	}
	return q.changed[name]
}

func (q *Queue) push(l *List, name string) { q.splice(l, &List{First: name, Last: name}) }

// splice moves all rows of one list to the end of another.
func (q *Queue) splice(to, from *List) {
	if from.First == "" {
		return
	}
	if to.First == "" {
		to.First = from.First
	} else {
		q.edit(to.Last).Next = from.First
		q.edit(from.First).Previous = to.Last
	}
	to.Last = from.Last
	*from = List{}
}

func (q *Queue) unlink(l *List, name string) {
	row := q.edit(name)
	if row.Previous == "" {
		l.First = row.Next
	} else {
		q.edit(row.Previous).Next = row.Next
	}
	if row.Next == "" {
		l.Last = row.Previous
	} else {
		q.edit(row.Next).Previous = row.Previous
	}
	row.Previous, row.Next = "", ""
}
