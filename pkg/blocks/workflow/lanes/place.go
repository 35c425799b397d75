package lanes

// maxCounted limits the members at the front of a lane that Place counts one by one.
const maxCounted = 100

// Place says where a member waits among those with its key.
type Place struct {
	// Position is 1 for the first of its lane, and 0 for a member that does not wait.
	Position int
	// Exact is false if Position is an upper bound, because members have left the middle of a long lane.
	Exact bool
	// Waiting and Running count the members with the key.
	Waiting, Running int
}

// Place returns the place of a member, whose Key is not needed. The result is zero if the queue lacks the member. Place
// tolerates rows that another writer changes meanwhile, and then estimates.
func (q *Queue) Place(m Member) Place {
	row := q.find(q.memberName(m))
	if row == nil {
		return Place{}
	}
	lane := q.find(q.laneName(row.Key))
	if lane == nil {
		return Place{}
	}
	p := Place{Waiting: lane.Waiting, Running: lane.Running}
	if row.Holds || lane.Waiting == 0 {
		return p
	}
	p.Position = lane.Waiting
	next := lane.Members.First
	for position := 1; position <= maxCounted && next != "" && !p.Exact; position++ {
		ahead := q.find(next)
		if ahead == nil || ahead.Holds || ahead.Number > row.Number {
			break
		}
		// Members are numbered on arrival, so subtracting numbers gives an exact position unless a member in between has
		// left. If the 2nd of 5 waiting members has the number 7 and the latest arrival has 10, none behind the 2nd has
		// left.
		noGaps := lane.Number-ahead.Number == lane.Waiting-position
		p.Position = min(position+row.Number-ahead.Number, lane.Waiting)
		p.Exact = noGaps || ahead == row
		next = ahead.Next
	}
	return p
}
