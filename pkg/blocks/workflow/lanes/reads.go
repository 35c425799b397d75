package lanes

import (
	"slices"
	"strings"
)

// This file lets the user of a Queue avoid reads, and make the remaining ones concurrently.

// Unread returns the names of rows that Join, Hold or Leave of the members, and the steps in their lanes, are likely to
// read. Rows link to further ones, so call it again after Supply. The fourth call at the latest returns none.
func (q *Queue) Unread(members []Member) (names []string) {
	if q.hasAllRows {
		return nil
	}
	need := func(name string) *Row {
		row, isKnown := q.stored[name]
		if !isKnown && name != "" {
			names = append(names, name)
		}
		return row
	}
	need(q.Holders.Last)
	for _, m := range members {
		row := need(q.memberName(m))
		lane := need(q.laneName(m.Key))
		if row != nil {
			need(row.Previous)
			need(row.Next)
		}
		switch {
		case lane == nil:
		case row == nil:
			need(lane.Members.Last)
		case row.Holds:
			if successor := need(lane.Members.First); successor != nil {
				need(successor.Next)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Supply gives the Queue a row that Unread has named. Nil is a missing row.
func (q *Queue) Supply(name string, row *Row) { q.stored[name] = row }

// Size returns the number of rows that the Queue has in memory, including those that it knows to be missing.
func (q *Queue) Size() int { return len(q.stored) + len(q.changed) }

// Continue prepares the next transaction, whose reads use read. The changes so far must have been committed.
func (q *Queue) Continue(read Reader) {
	q.read = read
	for name, row := range q.changed {
		if row == nil {
			delete(q.stored, name)
		} else {
			q.stored[name] = row
		}
	}
	clear(q.changed)
	q.hasAllRows = q.hasAllRows || q.accountsForAll()
}

// accountsForAll reports whether the rows in memory include each member that the head counts, and its lane.
func (q *Queue) accountsForAll() bool {
	var members, inLanes int
	for name, row := range q.stored {
		switch {
		case row == nil:
		case strings.HasPrefix(name, memberPrefix):
			members++
		default:
			inLanes += row.Waiting + row.Running
		}
	}
	return members == q.Waiting+q.Running && inLanes == members
}
