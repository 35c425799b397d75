package embeddedredis

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
)

// id is the ID of an entry of a stream.
type id struct{ ms, seq uint64 }

var (
	maxID = id{math.MaxUint64, math.MaxUint64}
	errID = errors.New("ERR Invalid stream ID specified as stream command argument")
)

// parseID reads an ID. seq is used if it has no second part.
func parseID(text string, seq uint64) (id, error) {
	first, second, both := strings.Cut(text, "-")
	ms, err := strconv.ParseUint(first, 10, 64)
	if err == nil && both {
		seq, err = strconv.ParseUint(second, 10, 64)
	}
	if err != nil {
		return id{}, errID
	}
	return id{ms, seq}, nil
}

func (i id) String() string {
	return strconv.FormatUint(i.ms, 10) + "-" + strconv.FormatUint(i.seq, 10)
}

func (i id) compare(other id) int {
	return cmp.Or(cmp.Compare(i.ms, other.ms), cmp.Compare(i.seq, other.seq))
}

// next and previous wrap around at the ends.
func (i id) next() id {
	if i.seq == math.MaxUint64 {
		return id{i.ms + 1, 0}
	}
	return id{i.ms, i.seq + 1}
}

func (i id) previous() id {
	if i.seq == 0 {
		return id{i.ms - 1, math.MaxUint64}
	}
	return id{i.ms, i.seq - 1}
}

// byID is a slice in the order of IDs. T is a pointer to a struct that embeds its id.
type byID[T interface{ compare(other id) int }] []T

func (l byID[T]) search(i id) (index int, found bool) {
	return slices.BinarySearchFunc(l, i, T.compare)
}

// get returns nil if there is no such element.
func (l byID[T]) get(i id) (element T) {
	if index, found := l.search(i); found {
		element = l[index]
	}
	return element
}

func (l byID[T]) after(i id) byID[T] {
	index, found := l.search(i)
	if found {
		index++
	}
	return l[index:]
}

// between includes both ends.
func (l byID[T]) between(first, last id) byID[T] {
	index, _ := l.search(first)
	l = l[index:]
	return l[:len(l)-len(l.after(last))]
}

// remove moves the shorter side, so it is quick at both ends. It returns nil if there is no such element.
func (l *byID[T]) remove(i id) (element T) {
	index, found := l.search(i)
	if !found {
		return element
	}
	all := *l
	element = all[index]
	if index < len(all)/2 {
		copy(all[1:], all[:index])
		clear(all[:1])
		*l = all[1:]
	} else {
		*l = slices.Delete(all, index, index+1)
	}
	return element
}

type stream struct {
	entries byID[*entry]
	groups  map[string]*group
	// last is the ID of the newest entry, also if that was deleted. added counts all entries ever.
	last  id
	added int64
	size  int // in bytes, at least 1
}

type entry struct {
	id
	fields []string
}

func (e *entry) size() int { return sizeOf(e.fields) + 2*stringOverhead }

type group struct {
	// last is the ID of the newest entry that was delivered.
	last      id
	pending   byID[*delivery]
	consumers map[string]*consumer
}

type consumer struct {
	name    string
	pending int
	// seen is when it last asked for entries, and active when it last got some, or 0. Both are in Unix
	// milliseconds.
	seen, active int64
}

// delivery is an entry that a consumer has not acknowledged.
type delivery struct {
	id
	consumer *consumer
	at       int64 // in Unix milliseconds
	count    int64
}

func newStream() *stream { return &stream{groups: make(map[string]*group), size: 1} }

func newGroup(last id) *group { return &group{last: last, consumers: make(map[string]*consumer)} }

func (s *stream) add(e *entry) {
	s.entries, s.last = append(s.entries, e), e.id
	s.added++
	s.size += e.size()
}

func (s *stream) remove(i id) bool {
	e := s.entries.remove(i)
	if e != nil {
		s.size -= e.size()
	}
	return e != nil
}

// owes reports whether a group has yet to get or to acknowledge an entry.
func (s *stream) owes(i id) bool {
	for _, g := range s.groups {
		if i.compare(g.last) > 0 || g.pending.get(i) != nil {
			return true
		}
	}
	return false
}

// processed returns the entries that all groups have acknowledged, and their size. Without a group,
// all entries wait for the first one.
func (s *stream) processed() (entries []*entry, size int) {
	if len(s.groups) == 0 {
		return nil, 0
	}
	delivered := s.entries
	for _, g := range s.groups {
		delivered = delivered.between(id{}, g.last)
	}
	for _, e := range delivered {
		if !s.owes(e.id) {
			entries = append(entries, e)
			size += e.size()
		}
	}
	return entries, size
}

func (s *stream) clone() *stream {
	c := *s
	c.entries, c.groups = slices.Clone(s.entries), make(map[string]*group)
	for name, g := range s.groups {
		other := newGroup(g.last)
		for name, original := range g.consumers {
			other.consumers[name] = &consumer{name: name, seen: original.seen, active: original.active}
		}
		for _, p := range g.pending {
			other.deliver(p.id, other.consumers[p.consumer.name], p.at).count = p.count
		}
		c.groups[name] = other
	}
	return &c
}

// deliver makes an entry pending for a consumer. The count of a new delivery is 1.
func (g *group) deliver(i id, to *consumer, at int64) *delivery {
	index, found := g.pending.search(i)
	if found {
		g.pending[index].consumer.pending--
	} else {
		g.pending = slices.Insert(g.pending, index, &delivery{id: i, count: 1})
	}
	p := g.pending[index]
	p.consumer, p.at = to, at
	to.pending++
	return p
}

func (g *group) acknowledge(i id) bool {
	p := g.pending.remove(i)
	if p != nil {
		p.consumer.pending--
	}
	return p != nil
}
