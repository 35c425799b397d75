package engine

import "unique"

// stalledSet has the evicted instances that an uncaught error has stalled, and that have no other work. An outage can leave
// very many for days. So the set takes the place of their entries in Engine.dormant: instances that have stalled alike
// share one description, and neither a resync nor the gauge visits them one by one. Engine.mu protects it.
type stalledSet struct {
	members map[string]unique.Handle[stallGroup]
	counts  map[unique.Handle[stallGroup]]int
}

type stallGroup struct {
	labels  stallLabels
	workers uint64 // Workers.Changes at the last turn
}

// compactStalled moves an instance that leaves the memory from dormant to the stalledSet, if it belongs there. The caller holds mu.
func (e *Engine) compactStalled(in *instance) {
	if in.state() != stateStalled || in.data.uncaughtError() == nil || in.data.notesLifecycle() || in.work().Sent {
		return
	}
	stall := in.stallState()
	group := unique.Make(stallGroup{stall.labels, stall.last.workers})
	s := &e.stalled
	if s.members == nil {
		*s = stalledSet{make(map[string]unique.Handle[stallGroup]), make(map[unique.Handle[stallGroup]]int)}
	}
	s.members[in.id] = group
	s.counts[group]++
	delete(e.dormant, in.id)
}

// expandStalled reverses compactStalled, if the set has the instance. The caller holds mu.
func (e *Engine) expandStalled(id string) {
	if group, ok := e.stalled.members[id]; ok {
		e.dormant[id] = dormant{stall: &stallState{group.Value().labels, turnAttempt{workers: group.Value().workers}}}
		e.stalled.remove(id)
	}
}

// remove deletes a member.
func (s *stalledSet) remove(id string) {
	group := s.members[id]
	delete(s.members, id)
	s.counts[group]--
	if s.counts[group] == 0 {
		delete(s.counts, group)
	}
	if len(s.members) == 0 {
		*s = stalledSet{} // A map never shrinks.
	}
}

// outdated returns the members whose last turn had other workers.
func (s *stalledSet) outdated(workers uint64) (ids []string) {
	found := false
	for group := range s.counts {
		found = found || group.Value().workers != workers
	}
	if !found {
		return nil
	}
	for id, group := range s.members {
		if group.Value().workers != workers {
			ids = append(ids, id)
		}
	}
	return ids
}
