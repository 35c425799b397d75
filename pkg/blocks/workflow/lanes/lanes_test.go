package lanes_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
)

// store runs each operation as a transaction of its own.
type store struct {
	t     *testing.T
	head  lanes.Head
	rows  map[string]*lanes.Row
	reads int
	// If keepsCopy is set, each transaction continues with last, the working copy of the one before it.
	keepsCopy bool
	last      *lanes.Queue
}

func newStore(t *testing.T) *store {
	t.Helper()
	return &store{t: t, rows: make(map[string]*lanes.Row)}
}

func (s *store) open() *lanes.Queue { return lanes.New(s.head, s.read) }

func (s *store) read(name string) (*lanes.Row, error) {
	s.reads++
	return s.rows[name], nil
}

func (s *store) do(operation func(*lanes.Queue, lanes.Member), m lanes.Member) {
	q := s.open()
	if s.keepsCopy && s.last != nil {
		q = s.last
		q.Continue(s.read)
	}
	s.last = q
	operation(q, m)
	changes := q.Changes()
	if q.Err != nil || len(changes) > lanes.MaxChanges {
		s.t.Fatalf("%d changes, error %v", len(changes), q.Err)
	}
	for name, row := range changes {
		if row == nil {
			require.NotNil(s.t, s.rows[name], "Cosmos DB refuses to delete a missing row")
			delete(s.rows, name)
		} else {
			s.rows[name] = row
		}
	}
	s.head = q.Head
}

func (s *store) fill(l lanes.Limits) (admitted []lanes.Member) {
	for s.open().CanStep(l) {
		s.do(func(q *lanes.Queue, _ lanes.Member) {
			if m, ok := q.Step(l); ok {
				admitted = append(admitted, m)
			}
		}, lanes.Member{})
	}
	return admitted
}

// model has the members in the order of their arrival.
type model struct {
	limits           lanes.Limits
	waiting, holders []lanes.Member
	// overtaken has, for each key that may run, the keys that were admitted since its last turn.
	overtaken map[string][]string
}

func withKey(members []lanes.Member, key string) []lanes.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m lanes.Member) bool { return m.Key != key })
}

func (o *model) remove(m lanes.Member) {
	o.waiting = slices.DeleteFunc(o.waiting, func(other lanes.Member) bool { return other == m })
	o.holders = slices.DeleteFunc(o.holders, func(other lanes.Member) bool { return other == m })
}

func (o *model) hasSlot() bool { return o.limits.Total == 0 || len(o.holders) < o.limits.Total }

func (o *model) mayRun(key string) bool {
	belowLimit := key == "" || o.limits.PerKey == 0 || len(withKey(o.holders, key)) < o.limits.PerKey
	return belowLimit && len(withKey(o.waiting, key)) > 0
}

var keys = []string{"", "a", "b", "c", "d"}

func (o *model) admit(t *testing.T, m lanes.Member) {
	t.Helper()
	require.True(t, o.hasSlot() && o.mayRun(m.Key), "%v exceeds a limit", m)
	require.Equal(t, withKey(o.waiting, m.Key)[0], m, "the order of arrival")
	for _, key := range keys {
		if key != m.Key && o.mayRun(key) {
			require.NotContains(t, o.overtaken[key], m.Key, "two turns while the key %q waits", key)
			o.overtaken[key] = append(o.overtaken[key], m.Key)
		}
	}
	delete(o.overtaken, m.Key)
	o.remove(m)
	o.holders = append(o.holders, m)
}

func (o *model) compare(t *testing.T, q *lanes.Queue) {
	t.Helper()
	require.Equal(t, [2]int{len(o.waiting), len(o.holders)}, [2]int{q.Waiting, q.Running})
	for _, key := range keys {
		require.False(t, o.hasSlot() && o.mayRun(key), "a slot stays free for the key %q", key)
		if !o.mayRun(key) {
			delete(o.overtaken, key)
		}
		lane := withKey(o.waiting, key)
		for i, m := range lane {
			if want := (lanes.Place{Position: i + 1, Exact: true, Waiting: len(lane), Running: len(withKey(o.holders, key))}); q.Place(m) != want {
				t.Fatalf("%v has the place %+v, and not %+v", m, q.Place(m), want)
			}
		}
	}
	require.False(t, slices.ContainsFunc(o.holders, func(m lanes.Member) bool { return !q.Holds(m) }))
}

func TestRandomOperationsMatchAModel(t *testing.T) {
	for seed := range 30 {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			s := newStore(t)
			o := &model{limits: lanes.Limits{Total: 2}, overtaken: make(map[string][]string)}
			for range 300 {
				s.keepsCopy = random.IntN(seed+1) > 0
				n := random.IntN(30)
				m := lanes.Member{ID: strconv.Itoa(n / 2), Ticket: uint64(n % 2), Key: keys[n%len(keys)]}
				switch choice := random.IntN(20); {
				case choice == 0:
					o.limits = lanes.Limits{Total: random.IntN(7), PerKey: random.IntN(3)}
				case choice == 1:
					s.do((*lanes.Queue).Hold, m)
					o.remove(m)
					o.holders = append(o.holders, m)
				case choice < 9:
					if choice < 6 && len(o.holders) > 0 {
						m = o.holders[n%len(o.holders)]
					}
					s.do((*lanes.Queue).Leave, m)
					o.remove(m)
				default:
					s.do((*lanes.Queue).Join, m)
					if !slices.Contains(slices.Concat(o.waiting, o.holders), m) {
						o.waiting = append(o.waiting, m)
					}
				}
				for _, m := range s.fill(o.limits) {
					o.admit(t, m)
				}
				o.compare(t, s.open())
			}
			for _, m := range slices.Concat(o.waiting, o.holders) {
				s.do((*lanes.Queue).Leave, m)
			}
			assert.Empty(t, s.rows)
		})
	}
}

func TestReadsDoNotGrowWithMembersOrKeys(t *testing.T) {
	for _, limits := range []lanes.Limits{{Total: 1}, {PerKey: 1}} {
		reads := func(size int) int {
			s := newStore(t)
			member := func(n int) lanes.Member { return lanes.Member{ID: strconv.Itoa(n), Key: strconv.Itoa(n / 2)} }
			for n := range size {
				s.do((*lanes.Queue).Join, member(n))
				s.fill(limits)
			}
			s.reads = 0
			s.do((*lanes.Queue).Leave, member(0))
			require.Len(t, s.fill(limits), 1)
			s.do((*lanes.Queue).Leave, member(size/2+1))
			s.do((*lanes.Queue).Join, member(size))
			s.fill(limits)
			return s.reads
		}
		assert.Equal(t, reads(20), reads(2000))
	}
}

func TestAPlaceFarBehindAGapIsAnUpperBound(t *testing.T) {
	s := newStore(t)
	for n := range 300 {
		s.do((*lanes.Queue).Join, lanes.Member{ID: strconv.Itoa(n + 1)})
	}
	assert.Equal(t, lanes.Place{Position: 250, Exact: true, Waiting: 300}, s.open().Place(lanes.Member{ID: "250"}))
	s.do((*lanes.Queue).Leave, lanes.Member{ID: "200"})
	assert.Equal(t, lanes.Place{Position: 250, Waiting: 299}, s.open().Place(lanes.Member{ID: "250"}))
}

// A sidecar that is paused between two reads combines an old head with rows that its successor has written.
func TestStepsEndOnRowsOfDifferentTransactions(t *testing.T) {
	limits := lanes.Limits{Total: 4, PerKey: 1}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := newStore(t)
		for i := range 60 {
			s.do((*lanes.Queue).Join, lanes.Member{ID: strconv.Itoa(i), Key: strconv.Itoa(i % 6)})
		}
		holders := s.fill(limits)
		var versions []store
		for range 12 {
			i := random.IntN(len(holders))
			s.do((*lanes.Queue).Leave, holders[i])
			versions = append(versions, store{head: s.head, rows: maps.Clone(s.rows)})
			holders = append(slices.Delete(holders, i, i+1), s.fill(limits)...)
		}
		for _, old := range versions {
			q := lanes.New(old.head, func(name string) (*lanes.Row, error) { return versions[random.IntN(len(versions))].rows[name], nil })
			for steps := 0; q.CanStep(limits); steps++ {
				require.Less(t, steps, 100, "seed %d", seed)
				q.Step(limits)
			}
		}
	}
}
