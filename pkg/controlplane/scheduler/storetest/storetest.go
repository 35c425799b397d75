// Package storetest tests that a store keeps the contract of scheduler.Store.
package storetest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
)

// A Subject is one empty record, and the ways to treat it.
type Subject struct {
	// Open returns a store for the record. A further call ends the store before it, as a restart does.
	Open func() scheduler.Store
	// Fill, if set, sees to it that the store is full before another 64 MiB are written. makeRoom undoes that.
	Fill func() (makeRoom func())
	// Depose, if set, lets another leader take over from the open store. Open leads again.
	Depose func()
}

// Run runs the suite. It calls subject once for each test.
func Run(t *testing.T, subject func(t *testing.T) Subject) {
	for name, test := range map[string]func(*testing.T, Subject){
		"RandomBatches": randomBatches, "LargestBatches": largestBatches, "LoadStops": loadStops, "Full": full, "Deposed": deposed,
	} {
		t.Run(name, func(t *testing.T) { test(t, subject(t)) })
	}
}

// A model is what a store must have.
type model map[string]string

func (m model) apply(t *testing.T, s scheduler.Store, changes ...scheduler.Change) {
	require.NoError(t, s.Apply(t.Context(), changes))
	m.note(changes)
}

func (m model) note(changes []scheduler.Change) {
	for _, c := range changes {
		if c.Value == nil {
			delete(m, c.Key)
		} else {
			m[c.Key] = string(c.Value)
		}
	}
}

func (m model) check(t *testing.T, s scheduler.Store) {
	loaded := 0
	require.NoError(t, s.Load(t.Context(), func(key, value []byte) error {
		loaded++
		if want, ok := m[string(key)]; !ok || want != string(value) {
			return fmt.Errorf("%q has %d wrong bytes", key, len(value))
		}
		return nil
	}))
	require.Len(t, m, loaded)
}

func put(name string, size int) scheduler.Change {
	return scheduler.Change{Key: "app||default||shop||" + name, Value: bytes.Repeat([]byte{0}, size)}
}

func randomBatches(t *testing.T, subject Subject) {
	random := rand.New(rand.NewPCG(1, 2))
	names := []string{"a", "a|", "a||b", "a b", "ä€😀", strings.Repeat("😀", 480)}
	// The key of a workflow's timer can be this long, and an index cannot compress it.
	long := make([]byte, 8000)
	for i := range long {
		long[i] = byte(' ' + random.IntN(95))
	}
	names = append(names, string(long), `'"\{,}$1`)
	for i := range 60 {
		names = append(names, strconv.Itoa(i))
	}
	s, m := subject.Open(), model{}
	m.check(t, s)
	for step := range 60 {
		var changes []scheduler.Change
		for _, i := range random.Perm(len(names))[:1+random.IntN(20)] {
			c := put(names[i], 1+random.IntN(5000))
			c.Value[0] = byte(random.Uint32())
			if random.IntN(3) == 0 {
				c.Value = nil
			}
			changes = append(changes, c)
		}
		m.apply(t, s, changes...)
		if step%25 == 24 {
			s = subject.Open()
		}
		m.check(t, s)
	}
}

func largestBatches(t *testing.T, subject Subject) {
	s, m := subject.Open(), model{}
	for batch := range 20 { // more keys than a store is likely to load at once
		size := 1
		if batch == 0 {
			size = scheduler.MaxBatchSize/scheduler.MaxBatchChanges - 64
		}
		var changes []scheduler.Change
		for i := range scheduler.MaxBatchChanges {
			changes = append(changes, put(fmt.Sprint(batch, "-", i), size))
		}
		m.apply(t, s, changes...)
	}
	large := []scheduler.Change{put("large", 4<<20)}
	if err := s.Apply(t.Context(), large); !errors.Is(err, scheduler.ErrTooLarge) {
		require.NoError(t, err)
		m.note(large)
	}
	m.check(t, subject.Open())
}

func loadStops(t *testing.T, subject Subject) {
	s := subject.Open()
	model{}.apply(t, s, put("a", 1), put("b", 1))
	enough, visits := errors.New("enough"), 0
	require.ErrorIs(t, s.Load(t.Context(), func(_, _ []byte) error { visits++; return enough }), enough)
	require.Equal(t, 1, visits)
}

func full(t *testing.T, subject Subject) {
	if subject.Fill == nil {
		t.Skip("this store cannot be filled")
	}
	s, m := subject.Open(), model{}
	m.apply(t, s, put("first", 100))
	makeRoom := subject.Fill()
	for i := 0; ; i++ {
		require.Less(t, i, 256, "the store never became full")
		changes := []scheduler.Change{put(fmt.Sprint("small", i), 1), put(fmt.Sprint("large", i), 256<<10)}
		if err := s.Apply(t.Context(), changes); err != nil {
			require.ErrorIs(t, err, scheduler.ErrFull)
			break
		}
		m.note(changes)
	}
	m.check(t, s)
	m.apply(t, s, scheduler.Change{Key: put("first", 0).Key})
	makeRoom()
	m.apply(t, s, put("later", 256<<10))
	m.check(t, subject.Open())
}

func deposed(t *testing.T, subject Subject) {
	if subject.Depose == nil {
		t.Skip("this store has no other leader")
	}
	s, m := subject.Open(), model{}
	m.apply(t, s, put("a", 1))
	subject.Depose()
	require.ErrorIs(t, s.Apply(t.Context(), []scheduler.Change{put("b", 1), {Key: put("a", 0).Key}}), scheduler.ErrNotLeader)
	m.check(t, subject.Open())
}
