package actors

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// chaosValue is the state of a counter. It names the write that has stored it, and each write remembers the one
// that it has read. So the last value gives the chain of all writes that count.
type chaosValue struct {
	Count int `json:"count"`
	Write int `json:"write"` // the position in the history, from 1
}

// chaosWrite is an attempt to store a value.
type chaosWrite struct {
	actor, host string
	// cause is the name of an increment or a reminder.
	cause string
	read  chaosValue
	// accepted means that the sidecar has answered with success. Any other write may or may not be stored.
	accepted bool
}

// chaosPromise is an increment or a reminder that a sidecar has acknowledged.
type chaosPromise struct {
	actor, cause string
	// count is the answer to an increment, and 0 for a reminder.
	count int
}

// chaosHistory is what the callers and the apps have seen.
type chaosHistory struct {
	mu       sync.Mutex
	writes   []chaosWrite
	promises []chaosPromise
}

// attempt returns the value to store.
func (h *chaosHistory) attempt(w chaosWrite) chaosValue {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writes = append(h.writes, w)
	return chaosValue{w.read.Count + 1, len(h.writes)}
}

func (h *chaosHistory) accept(v chaosValue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writes[v.Write-1].accepted = true
}

func (h *chaosHistory) promise(p chaosPromise) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.promises = append(h.promises, p)
}

// snapshot returns what has been seen so far.
func (h *chaosHistory) snapshot() (writes []chaosWrite, promises []chaosPromise) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.writes), slices.Clone(h.promises)
}

// chaosCheck returns every broken guarantee, given the last value of each actor. An increment or a reminder may
// count twice: both are delivered at least once.
func chaosCheck(writes []chaosWrite, promises []chaosPromise, last map[string]chaosValue) (problems []string) {
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	counts := make(map[int]bool) // by the number of the write
	kept := make(map[chaosPromise]bool)
	for _, actor := range slices.Sorted(maps.Keys(last)) {
		for v := last[actor]; v != (chaosValue{}); v = writes[v.Write-1].read {
			if v.Write < 1 || v.Write > len(writes) || writes[v.Write-1].actor != actor || writes[v.Write-1].read.Count+1 != v.Count {
				report("wrong value: nobody has written %+v for %s", v, actor)
				break
			}
			counts[v.Write] = true
			cause := writes[v.Write-1].cause
			kept[chaosPromise{actor, cause, v.Count}], kept[chaosPromise{actor, cause, 0}] = true, true
		}
	}
	for i, w := range writes {
		if !w.accepted || counts[i+1] {
			continue
		}
		if rival := slices.IndexFunc(writes, func(o chaosWrite) bool { return o != w && o.accepted && o.actor == w.actor && o.read == w.read }); rival >= 0 {
			report("two writers: %s and %s have both stored count %d of %s", w.host, writes[rival].host, w.read.Count+1, w.actor)
		} else {
			report("lost write: count %d of %s by %s", w.read.Count+1, w.actor, w.host)
		}
	}
	for _, p := range promises {
		switch {
		case kept[p]:
		case p.count == 0:
			report("lost reminder: %s of %s", p.cause, p.actor)
		default:
			report("lost increment: %s of %s, which was answered with %d", p.cause, p.actor, p.count)
		}
	}
	return problems
}

func TestChaosChecker(t *testing.T) {
	first := chaosValue{1, 1}
	writes := []chaosWrite{
		{"a", "host-0", "call-1", chaosValue{}, true},
		{"a", "host-1", "call-2", first, false}, // stored, but the answer was lost
		{"a", "host-0", "call-3", first, false}, // refused
		{"a", "host-1", "call-2", chaosValue{2, 2}, true},
		{"a", "host-1", "reminder-1", chaosValue{3, 4}, true},
	}
	promises := []chaosPromise{{"a", "call-1", 1}, {"a", "call-2", 3}, {"a", "reminder-1", 0}}
	last := func(v chaosValue) map[string]chaosValue { return map[string]chaosValue{"a": v, "b": {}} }
	end := last(chaosValue{4, 5})
	require.Empty(t, chaosCheck(writes, promises, end))

	require.Equal(t, []string{"two writers: host-2 and host-1 have both stored count 3 of a"},
		chaosCheck(slices.Concat(writes, []chaosWrite{{"a", "host-2", "call-4", chaosValue{2, 2}, true}}), promises, end))
	require.Equal(t, []string{"lost write: count 4 of a by host-1", "lost reminder: reminder-1 of a"},
		chaosCheck(writes, promises, last(chaosValue{3, 4})))
	require.Equal(t, []string{"lost increment: call-3 of a, which was answered with 2", "lost increment: call-1 of a, which was answered with 2"},
		chaosCheck(writes, []chaosPromise{{"a", "call-3", 2}, {"a", "call-1", 2}}, end))
	require.Equal(t, []string{"lost reminder: reminder-2 of b"}, chaosCheck(writes, []chaosPromise{{"b", "reminder-2", 0}}, end))
	require.Contains(t, chaosCheck(writes, promises, last(chaosValue{9, 5})), "wrong value: nobody has written {Count:9 Write:5} for a")
}
