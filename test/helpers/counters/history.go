// Package counters has an app with counter actors for the tests of faults, and a checker for the history of its writes.
package counters

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Value is the state of a counter. It names the write that has stored it, and each write remembers the one
// that it has read. So the last value gives the chain of all writes that count.
type Value struct {
	Count int `json:"count"`
	Write int `json:"write"` // the position in the history, from 1
}

// Write is an attempt to store a value.
type Write struct {
	Actor, Host string
	// Cause is the name of an increment or a reminder.
	Cause string
	Read  Value
	// Accepted means that the sidecar has responded with success. Any other write may or may not be stored.
	Accepted bool
}

// Promise is an increment or a reminder that a sidecar has acknowledged.
type Promise struct {
	Actor, Cause string
	// Count is the response to an increment, and 0 for a reminder.
	Count int
}

// History is what the callers and the apps have seen.
type History struct {
	mu       sync.Mutex
	writes   []Write
	promises []Promise
}

// attempt returns the value to store.
func (h *History) attempt(w Write) Value {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writes = append(h.writes, w)
	return Value{w.Read.Count + 1, len(h.writes)}
}

func (h *History) accept(v Value) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writes[v.Write-1].Accepted = true
}

// Promise records what a sidecar has acknowledged.
func (h *History) Promise(p Promise) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.promises = append(h.promises, p)
}

// Snapshot returns what has been seen so far.
func (h *History) Snapshot() (writes []Write, promises []Promise) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.writes), slices.Clone(h.promises)
}

// Check returns every broken guarantee, given the last value of each actor. An increment or a reminder may
// count twice: both are delivered at least once.
func Check(writes []Write, promises []Promise, last map[string]Value) (problems []string) {
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	counts := make(map[int]bool) // by the number of the write
	kept := make(map[Promise]bool)
	for _, actor := range slices.Sorted(maps.Keys(last)) {
		for v := last[actor]; v != (Value{}); v = writes[v.Write-1].Read {
			if v.Write < 1 || v.Write > len(writes) || writes[v.Write-1].Actor != actor || writes[v.Write-1].Read.Count+1 != v.Count {
				report("wrong value: nobody has written %+v for %s", v, actor)
				break
			}
			counts[v.Write] = true
			cause := writes[v.Write-1].Cause
			kept[Promise{actor, cause, v.Count}], kept[Promise{actor, cause, 0}] = true, true
		}
	}
	for i, w := range writes {
		if !w.Accepted || counts[i+1] {
			continue
		}
		if rival := slices.IndexFunc(writes, func(o Write) bool { return o != w && o.Accepted && o.Actor == w.Actor && o.Read == w.Read }); rival >= 0 {
			report("two writers: %s and %s have both stored count %d of %s", w.Host, writes[rival].Host, w.Read.Count+1, w.Actor)
		} else {
			report("lost write: count %d of %s by %s", w.Read.Count+1, w.Actor, w.Host)
		}
	}
	for _, p := range promises {
		switch {
		case kept[p]:
		case p.Count == 0:
			report("lost reminder: %s of %s", p.Cause, p.Actor)
		default:
			report("lost increment: %s of %s, whose response was %d", p.Cause, p.Actor, p.Count)
		}
	}
	return problems
}
