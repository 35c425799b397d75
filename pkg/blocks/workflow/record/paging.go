package record

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
)

// position is the place of an instance in a list.
type position struct {
	created int64 // metadata.listTime
	id      string
}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(other.created, p.created), strings.Compare(p.id, other.id))
}

const tokenVersion = "1 "

func (p position) token() string {
	return base64.RawURLEncoding.EncodeToString([]byte(tokenVersion + strconv.FormatInt(p.created, 10) + " " + p.id))
}

// scanSeparator precedes the number of a scan in a token. No ID has a control character.
const scanSeparator = "\x01"

// tokenOfScan returns a token that leads only to the cursor of one scan. Otherwise a list could go on with the outdated
// cursor that an earlier list has left at the same position.
func (p position) tokenOfScan(scan uint64) string {
	p.id += scanSeparator + strconv.FormatUint(scan, 36)
	return p.token()
}

func decodeToken(token string) (position, error) {
	text, undecoded := base64.RawURLEncoding.DecodeString(token)
	rest, versioned := strings.CutPrefix(string(text), tokenVersion)
	number, id, whole := strings.Cut(rest, " ")
	created, err := strconv.ParseInt(number, 10, 64)
	if undecoded != nil || !versioned || !whole || err != nil {
		return position{}, fmt.Errorf("%w: the token is not that of a page: use the one that came with the page before", ErrInvalid)
	}
	id, _, _ = strings.Cut(id, scanSeparator)
	return position{created, id}, nil
}

// selection keeps the first limit instances, of those that it is offered in any order.
type selection struct {
	query *Query
	limit int
	after *position // where the page before ended, or nil

	best []position
	last *position // where best ends, once it is known that there are more instances
	// seen has the hashes of the IDs that match the filters.
	seen map[uint64]struct{}
	seed maphash.Seed
	// counts has how many of them have each status.
	counts map[protos.OrchestrationStatus]int
}

func (s *selection) offer(id string, m *metadata) {
	if !s.query.matches(id, m) {
		return
	}
	hash := maphash.String(s.seed, id)
	if _, again := s.seen[hash]; again {
		return
	}
	s.seen[hash] = struct{}{}
	s.counts[m.status]++
	at := position{m.listTime(), id}
	if s.after != nil && at.compare(*s.after) <= 0 || s.last != nil && at.compare(*s.last) > 0 {
		return
	}
	if s.best = append(s.best, position{at.created, strings.Clone(id)}); len(s.best) > 2*s.limit {
		s.trim()
	}
}

func (s *selection) trim() {
	slices.SortFunc(s.best, position.compare)
	if len(s.best) > s.limit {
		s.best = s.best[:s.limit]
		last := s.best[s.limit-1]
		s.last = &last
	}
}

const (
	// maxAhead limits the positions in a cursor. Each takes about 70 bytes. A longer list scans once more for so many.
	maxAhead = 250_000
	// maxCursors limits the lists that have a cursor at the same time.
	maxCursors = 4
	// cursorLifetime is how long a cursor waits for the request of its page.
	cursorLifetime = time.Minute
)

// cursor is what a scan has found beyond a page. The stores keep no order by time, so without it each page would need a
// scan. It is only a cache: a token says all that is needed to go on, in any sidecar. A page from a cursor shows its
// instances as they are, but lacks those that have come to match the filters since the scan.
type cursor struct {
	scan   uint64 // random, so that it differs between replicas too
	total  int
	counts map[protos.OrchestrationStatus]int
	ahead  []position
	more   bool // instances follow those of ahead
}

// cursors has the cursors of the lists under way. Each serves one request, so a page that is asked for again is
// scanned again.
type cursors struct {
	maxAhead int

	mu      sync.Mutex
	waiting []*waitingCursor // the oldest first
}

type waitingCursor struct {
	cursor
	key    string
	expiry *time.Timer
}

// cursorKey is the same for queries with the same filters and token.
func cursorKey(q *Query) string {
	return fmt.Sprintf("%d %q %q %q %s %s %q",
		q.Statuses, q.Name, q.Key, q.IDPrefix, q.CreatedAfter.Format(time.RFC3339Nano), q.CreatedBefore.Format(time.RFC3339Nano), q.Token)
}

// take removes the cursor for a query, and returns it.
func (cs *cursors) take(q *Query) (c cursor, ok bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.remove(cursorKey(q))
}

// keep stores the cursor for a query.
func (cs *cursors) keep(q *Query, c cursor) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	key := cursorKey(q)
	if len(c.ahead) == 0 {
		return
	}
	if len(cs.waiting) == maxCursors {
		cs.remove(cs.waiting[0].key)
	}
	cs.waiting = append(cs.waiting, &waitingCursor{c, key, time.AfterFunc(cursorLifetime, func() {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		cs.remove(key)
	})})
}

// remove needs mu.
func (cs *cursors) remove(key string) (c cursor, ok bool) {
	i := slices.IndexFunc(cs.waiting, func(w *waitingCursor) bool { return w.key == key })
	if i < 0 {
		return c, false
	}
	w := cs.waiting[i]
	w.expiry.Stop()
	cs.waiting = slices.Delete(cs.waiting, i, i+1)
	return w.cursor, true
}
